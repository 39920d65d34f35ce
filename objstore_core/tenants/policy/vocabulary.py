"""The actions and condition keys that a policy may name."""

import re

# All of S3's actions, including those of features that do not exist here.
_ACTIONS = """
AbortMultipartUpload AssociateAccessGrantsIdentityCenter BypassGovernanceRetention CreateAccessGrant
CreateAccessGrantsInstance CreateAccessGrantsLocation CreateAccessPoint
CreateAccessPointForObjectLambda CreateBucket CreateBucketMetadataTableConfiguration CreateJob
CreateMultiRegionAccessPoint CreateStorageLensGroup DeleteAccessGrant DeleteAccessGrantsInstance
DeleteAccessGrantsInstanceResourcePolicy DeleteAccessGrantsLocation DeleteAccessPoint
DeleteAccessPointForObjectLambda DeleteAccessPointPolicy DeleteAccessPointPolicyForObjectLambda
DeleteBucket DeleteBucketMetadataTableConfiguration DeleteBucketPolicy DeleteBucketWebsite
DeleteJobTagging DeleteMultiRegionAccessPoint DeleteObject DeleteObjectAnnotation
DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging DeleteStorageLensConfiguration
DeleteStorageLensConfigurationTagging DeleteStorageLensGroup DescribeJob
DescribeMultiRegionAccessPointOperation DissociateAccessGrantsIdentityCenter
GetAccelerateConfiguration GetAccessGrant GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix
GetAccessGrantsInstanceResourcePolicy GetAccessGrantsLocation GetAccessPoint
GetAccessPointConfigurationForObjectLambda GetAccessPointForObjectLambda GetAccessPointPolicy
GetAccessPointPolicyForObjectLambda GetAccessPointPolicyStatus
GetAccessPointPolicyStatusForObjectLambda GetAccountPublicAccessBlock GetAnalyticsConfiguration
GetBucketAbac GetBucketAcl GetBucketCORS GetBucketDefaultStorageClass GetBucketLocation
GetBucketLogging GetBucketMetadataTableConfiguration GetBucketNotification
GetBucketObjectLockConfiguration GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus
GetBucketPublicAccessBlock GetBucketRequestPayment GetBucketTagging GetBucketVersioning
GetBucketWebsite GetDataAccess GetEncryptionConfiguration GetIntelligentTieringConfiguration
GetInventoryConfiguration GetJobTagging GetLifecycleConfiguration GetMetricsConfiguration
GetMultiRegionAccessPoint GetMultiRegionAccessPointPolicy GetMultiRegionAccessPointPolicyStatus
GetMultiRegionAccessPointRoutes GetObject GetObjectAcl GetObjectAnnotation GetObjectAttributes
GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion
GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionForReplication
GetObjectVersionTagging GetObjectVersionTorrent GetReplicationConfiguration
GetStorageLensConfiguration GetStorageLensConfigurationTagging GetStorageLensDashboard
GetStorageLensGroup InitiateReplication ListAccessGrants ListAccessGrantsInstances
ListAccessGrantsLocations ListAccessPoints ListAccessPointsForObjectLambda ListAllMyBuckets
ListBucket ListBucketMultipartUploads ListBucketVersions ListCallerAccessGrants ListJobs
ListMultipartUploadParts ListMultiRegionAccessPoints ListObjectAnnotations
ListStorageLensConfigurations ListStorageLensGroups ListTagsForResource
ObjectOwnerOverrideToBucketOwner PauseReplication PutAccelerateConfiguration
PutAccessGrantsInstanceResourcePolicy PutAccessPointConfigurationForObjectLambda
PutAccessPointPolicy PutAccessPointPolicyForObjectLambda PutAccessPointPublicAccessBlock
PutAccountPublicAccessBlock PutAnalyticsConfiguration PutBucketAbac PutBucketAcl PutBucketCORS
PutBucketDefaultStorageClass PutBucketLogging PutBucketNotification PutBucketObjectLockConfiguration
PutBucketOwnershipControls PutBucketPolicy PutBucketPublicAccessBlock PutBucketRequestPayment
PutBucketTagging PutBucketVersioning PutBucketWebsite PutEncryptionConfiguration
PutIntelligentTieringConfiguration PutInventoryConfiguration PutJobTagging PutLifecycleConfiguration
PutMetricsConfiguration PutMultiRegionAccessPointPolicy PutObject PutObjectAcl PutObjectAnnotation
PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionAcl PutObjectVersionTagging
PutReplicationConfiguration PutStorageLensConfiguration PutStorageLensConfigurationTagging
ReplicateDelete ReplicateObject ReplicateTags RestoreObject SubmitMultiRegionAccessPointRoutes
TagResource UntagResource UpdateAccessGrantsLocation
UpdateBucketMetadataAnnotationTableConfiguration UpdateBucketMetadataInventoryTableConfiguration
UpdateBucketMetadataJournalTableConfiguration UpdateJobPriority UpdateJobStatus
UpdateObjectEncryption UpdateStorageLensGroup
"""
# Actions that only MinIO has.
_MINIO_ACTIONS = "ForceDeleteBucket ListenBucketNotification ListenNotification"
# Includes keys of AWS that never have a value here, so that policies written for AWS can be saved.
_GLOBAL_KEYS = """
AssumedRoot CalledVia CalledViaAWSMCP CalledViaFirst CalledViaLast ChatbotSourceArn CurrentTime
Ec2InstanceSourcePrivateIPv4 Ec2InstanceSourceVpc EpochTime FederatedProvider IsMcpServiceAction
MultiFactorAuthAge MultiFactorAuthPresent PrincipalAccount PrincipalArn PrincipalIsAWSService
PrincipalOrgID PrincipalOrgPaths PrincipalServiceName PrincipalServiceNamesList PrincipalTag/
PrincipalType Referer RequestedRegion RequestTag/ ResourceAccount ResourceOrgID ResourceOrgPaths
ResourceTag/ SecureTransport SourceAccount SourceArn SourceIdentity SourceIp SourceOrgID
SourceOrgPaths SourceOwner SourceVpc SourceVpcArn SourceVpce TagKeys TokenIssueTime UserAgent userid
username ViaAWSMCPService ViaAWSService VpceAccount VpceOrgID VpceOrgPaths VpcSourceIp
"""
_S3_KEYS = """
AccessGrantScope AccessGrantsInstanceArn AccessGrantsLocationScope AccessPointNetworkOrigin
AccessPointTag/ authType BucketTag/ DataAccessPointAccount DataAccessPointArn delimiter
destinationRegion ExistingJobOperation ExistingJobPriority ExistingObjectTag/ if-match if-none-match
InventoryAccessibleOptionalFields isReplicationPauseRequest JobSuspendedCause locationconstraint
max-keys object-lock-legal-hold object-lock-mode object-lock-remaining-retention-days
object-lock-retain-until-date ObjectCreationOperation prefix RequestJobOperation RequestJobPriority
RequestObjectTag/ RequestObjectTagKeys ResourceAccount ResourceTag/ signatureAge signatureversion
TlsVersion VersionId x-amz-acl x-amz-bucket-namespace x-amz-content-sha256 x-amz-copy-source
x-amz-grant-full-control x-amz-grant-read x-amz-grant-read-acp x-amz-grant-write
x-amz-grant-write-acp x-amz-metadata-directive x-amz-object-ownership x-amz-server-side-encryption
x-amz-server-side-encryption-aws-kms-key-id x-amz-server-side-encryption-customer-algorithm
x-amz-storage-class x-amz-website-redirect-location
"""
_IAM_KEYS = """
AssociatedResourceArn AWSServiceName DelegationDuration DelegationRequestOwner FIDO-certification
FIDO-FIPS-140-2-certification FIDO-FIPS-140-3-certification NotificationChannel
OrganizationsPolicyId PassedToService PermissionsBoundary PolicyARN RegisterSecurityKey ResourceTag/
ServiceSpecificCredentialAgeDays ServiceSpecificCredentialServiceName TemplateArn
"""
_STS_KEYS = """
authentication AWSServiceName DurationSeconds ExternalId IdentityTokenAudience RequestContext/
RequestContextProviders RoleAuthorizedByIdp RoleSessionName SigningAlgorithm SourceIdentity
TaskPolicyArn TransitiveTagKeys
"""
# The claims of an OIDC token that are condition keys, as in `login.example.org:sub`.
CLAIMS = ("amr", "aud", "azp", "email", "groups", "preferred_username", "sub")

ACTIONS = frozenset(f"s3:{name}" for name in (*_ACTIONS.split(), *_MINIO_ACTIONS.split()))
# Each action of the Iceberg catalog, and the S3 operation that amounts to it on the files.
TABLE_ACTIONS = {
    "s3tables:CreateNamespace": "PutObject",
    "s3tables:CreateTable": "PutObject",
    "s3tables:DeleteNamespace": "DeleteObject",
    "s3tables:DeleteTable": "DeleteObject",
    "s3tables:GetNamespace": "ListObjects",
    "s3tables:GetTableData": "GetObject",
    "s3tables:ListNamespaces": "ListObjects",
    "s3tables:ListTables": "ListObjects",
    "s3tables:PutTableData": "PutObject",
    "s3tables:RenameTable": "DeleteObject",
}
# The S3 actions whose effect each of those can have.
FILE_ACTIONS: dict[str, tuple[str, ...]] = {
    **{
        action: ("s3:ListBucket" if operation == "ListObjects" else f"s3:{operation}",)
        for action, operation in TABLE_ACTIONS.items()
    },
    "s3tables:GetTableData": ("s3:GetBucketLocation", "s3:GetObject", "s3:ListBucket"),
    "s3tables:PutTableData": (
        "s3:AbortMultipartUpload",
        "s3:DeleteObject",
        "s3:ListMultipartUploadParts",
        "s3:PutObject",
    ),
}
_SERVICES = {"aws": _GLOBAL_KEYS, "s3": _S3_KEYS, "iam": _IAM_KEYS, "sts": _STS_KEYS}
_KEYS = frozenset(
    f"{service}:{name.lower()}" for service, names in _SERVICES.items() for name in names.split()
)
_KEY = re.compile(r"[^\s:]+:.+")


def normalize_key(key: str) -> str:
    """Lower-case a condition key, including a tag's name. ValueError if it is unknown.

    Keys of other services and of identity providers, such as `kms:ViaService`, are all accepted.
    """
    lowered = key.strip().lower()
    if lowered.partition(":")[0] in _SERVICES:
        name, slash, tag = lowered.partition("/")
        is_known = name + slash in _KEYS and bool(tag) == bool(slash)
    else:
        # Stored policies may name a claim of a provider that is spelled in any way.
        provider, _, claim = lowered.rpartition(":")
        is_known = bool(_KEY.fullmatch(lowered) or (provider and claim in CLAIMS))
    if not is_known:
        raise ValueError(f"unknown condition key {key!r}")
    return lowered
