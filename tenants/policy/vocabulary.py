"""The actions and condition keys that a policy may name."""

_ACTIONS = """
AbortMultipartUpload BypassGovernanceRetention CreateBucket CreateBucketMetadataTableConfiguration
DeleteBucket DeleteBucketMetadataTableConfiguration DeleteBucketPolicy DeleteBucketWebsite
DeleteObject DeleteObjectAnnotation DeleteObjectTagging DeleteObjectVersion
DeleteObjectVersionTagging GetAccelerateConfiguration GetAccountPublicAccessBlock
GetAnalyticsConfiguration GetBucketAbac GetBucketAcl GetBucketCORS GetBucketDefaultStorageClass
GetBucketLocation GetBucketLogging GetBucketMetadataTableConfiguration GetBucketNotification
GetBucketObjectLockConfiguration GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus
GetBucketPublicAccessBlock GetBucketRequestPayment GetBucketTagging GetBucketVersioning
GetBucketWebsite GetEncryptionConfiguration GetIntelligentTieringConfiguration
GetInventoryConfiguration GetLifecycleConfiguration GetMetricsConfiguration GetObject GetObjectAcl
GetObjectAnnotation GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging
GetObjectTorrent GetObjectVersion GetObjectVersionAcl GetObjectVersionAttributes
GetObjectVersionForReplication GetObjectVersionTagging GetObjectVersionTorrent
GetReplicationConfiguration InitiateReplication ListAllMyBuckets ListBucket
ListBucketMultipartUploads ListBucketVersions ListMultipartUploadParts ListObjectAnnotations
ListTagsForResource ObjectOwnerOverrideToBucketOwner PutAccelerateConfiguration
PutAccountPublicAccessBlock PutAnalyticsConfiguration PutBucketAbac PutBucketAcl PutBucketCORS
PutBucketDefaultStorageClass PutBucketLogging PutBucketNotification
PutBucketObjectLockConfiguration PutBucketOwnershipControls PutBucketPolicy
PutBucketPublicAccessBlock PutBucketRequestPayment PutBucketTagging PutBucketVersioning
PutBucketWebsite PutEncryptionConfiguration PutIntelligentTieringConfiguration
PutInventoryConfiguration PutLifecycleConfiguration PutMetricsConfiguration PutObject PutObjectAcl
PutObjectAnnotation PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionAcl
PutObjectVersionTagging PutReplicationConfiguration ReplicateDelete ReplicateObject ReplicateTags
RestoreObject TagResource UntagResource UpdateBucketMetadataAnnotationTableConfiguration
UpdateBucketMetadataInventoryTableConfiguration UpdateBucketMetadataJournalTableConfiguration
UpdateObjectEncryption
"""
# Includes keys of AWS that never have a value here, so that policies written for S3 can be saved.
_GLOBAL_KEYS = """
CalledVia CurrentTime EpochTime FederatedProvider MultiFactorAuthAge MultiFactorAuthPresent
PrincipalAccount PrincipalArn PrincipalIsAWSService PrincipalOrgID PrincipalOrgPaths
PrincipalServiceName PrincipalTag/ PrincipalType Referer RequestedRegion RequestTag/ ResourceAccount
ResourceOrgID ResourceTag/ SecureTransport SourceAccount SourceArn SourceIdentity SourceIp
SourceOrgID SourceOwner SourceVpc SourceVpce TagKeys TokenIssueTime UserAgent userid username
ViaAWSService VpcSourceIp
"""
_S3_KEYS = """
authType BucketTag/ delimiter ExistingObjectTag/ if-match if-none-match max-keys
object-lock-legal-hold object-lock-mode object-lock-remaining-retention-days
object-lock-retain-until-date prefix RequestObjectTag/ RequestObjectTagKeys ResourceAccount
ResourceTag/ signatureversion VersionId x-amz-acl x-amz-content-sha256 x-amz-copy-source
x-amz-grant-full-control x-amz-grant-read x-amz-grant-read-acp x-amz-grant-write
x-amz-grant-write-acp x-amz-metadata-directive x-amz-object-ownership x-amz-server-side-encryption
x-amz-server-side-encryption-aws-kms-key-id x-amz-server-side-encryption-customer-algorithm
x-amz-storage-class x-amz-website-redirect-location
"""

_IAM_KEYS = "AWSServiceName PassedToService PermissionsBoundary PolicyARN"
_STS_KEYS = "authentication ExternalId RoleSessionName"
# The claims of an OIDC token that are condition keys, as in `login.example.org:sub`.
CLAIMS = ("amr", "aud", "azp", "email", "groups", "preferred_username", "sub")

ACTIONS = frozenset(f"s3:{name}" for name in _ACTIONS.split())
_SERVICES = {"aws": _GLOBAL_KEYS, "s3": _S3_KEYS, "iam": _IAM_KEYS, "sts": _STS_KEYS}
_KEYS = frozenset(
    f"{service}:{name.lower()}" for service, names in _SERVICES.items() for name in names.split()
)


def normalize_key(key: str) -> str:
    """Lower-case a condition key, but not the tag name after its slash. ValueError if unknown."""
    provider, _, claim = key.strip().lower().rpartition(":")
    if claim in CLAIMS and provider and provider.partition(":")[0] not in _SERVICES:
        return f"{provider}:{claim}"
    name, slash, tag = key.strip().partition("/")
    if name.lower() + slash not in _KEYS or (slash and not tag):
        raise ValueError(f"unknown condition key {key!r}")
    return name.lower() + slash + tag
