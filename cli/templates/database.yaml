  {{ heading("Database: only with NewDatabase=aurora; it has no VPC and no password, and outlives the stack") }}

  OutboxCluster:
    Type: AWS::RDS::DBCluster
    Condition: MakesOutboxCluster
    DeletionPolicy: RetainExceptOnCreate # it holds the service's data too
    UpdateReplacePolicy: Retain
    Metadata: { cfn-lint: { config: { ignore_checks: [E3002] } } } # SAM's cfn-lint does not know WithExpressConfiguration
    Properties:
      Engine: aurora-postgresql
      WithExpressConfiguration: true # adds a serverless writer, encryption, and the user postgres with IAM logins
      Tags: [{ Key: Stack, Value: !Ref AWS::StackName }] # without a tag, RDS fails to create such a cluster for CloudFormation
      # MaxCapacity limits the bill. With MinCapacity 0 the cluster pauses once the stack is deleted and nobody connects.
      # >>> capacity of the new database
      ServerlessV2ScalingConfiguration: { MinCapacity: 0, MaxCapacity: 2 }
      # <<<
