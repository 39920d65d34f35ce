requests:
  post_app_key_list: {name: photo-site, buckets: [photos], prefix: uploads/, access: read-write}
  post_policy_check:
    kind: identity
    document:
      Version: "2012-10-17"
      Statement: [{Effect: Allow, Action: "s3:GetObject", Resource: "arn:aws:s3:::photos"}]
responses:
  IssuedAppKey:
    {name: photo-site, user: photo-site, buckets: [photos], prefix: uploads/, access: read-write, endpoint: "https://s3.example.com"}
  PolicyWarning:
    position: 0
    message: "s3:GetObject fits none of its resources. It applies to objects, such as arn:aws:s3:::BUCKET/*."
