{% from "function.yaml" import function, schedule %}
  {{ heading("Artifacts: what is too large for a row; no object is ever overwritten") }}

  ArtifactBucket:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate # kept, unless its first deploy fails
    UpdateReplacePolicy: Retain
    Properties:
      VersioningConfiguration: { Status: Enabled }
      PublicAccessBlockConfiguration:
        BlockPublicAcls: true
        BlockPublicPolicy: true
        IgnorePublicAcls: true
        RestrictPublicBuckets: true
      OwnershipControls: { Rules: [{ ObjectOwnership: BucketOwnerEnforced }] }
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - ServerSideEncryptionByDefault: { SSEAlgorithm: AES256 }
      LifecycleConfiguration:
        Rules:
          # A deletion leaves the old version and a marker; a week is long enough to undo it.
          - Id: reclaimed
            Status: Enabled
            NoncurrentVersionExpiration: { NoncurrentDays: 7 }
            ExpiredObjectDeleteMarker: true
            AbortIncompleteMultipartUpload: { DaysAfterInitiation: 1 }

  ArtifactBucketPolicy:
    Type: AWS::S3::BucketPolicy
    DeletionPolicy: RetainExceptOnCreate # stays with the bucket
    UpdateReplacePolicy: Retain
    Properties:
      Bucket: !Ref ArtifactBucket
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt ArtifactBucket.Arn, !Sub "${ArtifactBucket.Arn}/*"]
            Condition: { Bool: { "aws:SecureTransport": false } }

{% call(part) function("sweeper", "Deletes objects whose writers died before their commit", "sweeper", "SweepTimeout") %}
{% if part == "environment" %}
          ARTIFACT_BUCKET: !Ref ArtifactBucket
          SWEEP_GRACE_SECONDS: !FindInMap [Times, !Ref Profile, SweepGrace]
{% elif part == "events" %}
{{ schedule("sweeper", "1 hour") }}
{% elif part == "permissions" %}
              - { Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt ArtifactBucket.Arn }
              # Never a version, so that a deletion can be undone for a week.
              - { Effect: Allow, Action: s3:DeleteObject, Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }
{% endif %}
{% endcall %}
