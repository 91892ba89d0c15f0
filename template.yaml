# Written by `tailcar init`. Review only the user sections, between a line with `>>>` and the next with `<<<`. They are yours, and
# stay when you run it again; `tailcar init --check` verifies the rest.
# The rest creates 12 Lambda functions with their IAM roles and log groups, two SQS queues for each destination, schedules,
# an S3 bucket, CloudWatch alarms with their SNS topic, and a dashboard. It creates a database or network resources only if
# a parameter asks for them. By default, every function logs in to PostgreSQL as the schema's owner.
# Idle, a stack with one destination costs about $16 a month in us-east-1, without its database: see docs/deploy/profiles.md.
# `&name` names a part, and `*name` repeats it; `sam build` writes it out for CloudFormation.

AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: "market, on Tailcar: PostgreSQL holds the jobs, and SQS wakes the functions."

Metadata:
  cfn-lint:
    config:
      ignore_checks:
        - W1030 # the empty default of DatabaseSecretArn is no ARN, but it is never used
        - W1033 # the empty default of SubnetIds is no subnet, but it is never used
        - W1100 # SAM resolves YAML merges (<<) before CloudFormation sees them
        - W3005 # functions wait for Schema also where no IAM login refers to it
        - W8003 # the settings below are written here and not asked for
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: { default: The database }
        Parameters: [NewDatabase, DatabaseSecretArn, DatabaseHost, DatabaseName, DatabaseResourceId, DatabaseOwner, FunctionSecretArn, PoolerHost]
      - Label: { default: "The network: none, or the database's VPC" }
        Parameters: [VpcId, SubnetIds, DatabaseSecurityGroupId, VpcEndpoints]
      # >>> parameter groups
      - Label: { default: What is collected }
        Parameters: [ConfigUri, SourceBucket]
      # <<<
      - Label: { default: "Who gets the alarms, how much and how fast" }
        Parameters: [AlarmEmail, MaximumConcurrency, Profile]

  # >>> settings
  LogRetentionDays: &log-days 30
  OldestJobAlarmSeconds: &oldest-job-seconds 900
  # What everybody in the VPC reaches through endpoints that this stack creates: this-account or any-account.
  EndpointsReach: &endpoints-reach this-account
  # The queues of others that get your events (docs/events.md): their ARNs, separated by commas without spaces.
  EventQueues: &event-queues ""
  # <<<
  # With `enabled`, whoever has the policy Operate may also delete finished jobs, and copy jobs with any payload.
  # >>> delete and copy
  DeleteAndCopy: &delete-and-copy disabled
  # <<<

Parameters: # `sam deploy --guided` asks for each in this order; docs/deploy.md says which a database needs
  NewDatabase:
    Description: >-
      With none, the stack uses your existing server. With aurora, it creates an Aurora cluster, which costs money even when
      idle and is retained when the stack is deleted. In that case set DatabaseName, but no other database or network parameter.
    Type: String
    Default: none
    AllowedValues: [none, aurora]
  DatabaseSecretArn:
    Description: >-
      The secret with the schema owner's credentials: a database URL, or JSON as RDS creates it for its master user. The migrator
      logs in with it. So do the other functions, unless DatabaseResourceId or FunctionSecretArn is set. Leave it empty if you
      set DatabaseOwner or NewDatabase.
    Type: String
    Default: ""
    AllowedPattern: ^arn:aws[a-z-]*:secretsmanager:[a-z0-9-]+:[0-9]{12}:secret:[A-Za-z0-9/_+=.@!-]+-[A-Za-z0-9]{6}$|^$
    ConstraintDescription: must be the full ARN of a secret, including the final hyphen and six characters
  DatabaseHost:
    Description: >-
      The database's endpoint, as host or host:port. If it is empty, the endpoint is read from the secret, but RDS-managed
      secrets have none. In a VPC, a port other than 5432 must be specified here.
    Type: String
    Default: ""
    AllowedPattern: ^([A-Za-z0-9.-]+(:[0-9]+)?)?$
    ConstraintDescription: must be empty, host or host:port
  DatabaseName:
    Description: The name of the database in which jobs are enqueued. The first deploy creates it if it does not exist.
    Type: String
    Default: tailcar
  DatabaseResourceId:
    Description: >-
      The resource id of an RDS instance, cluster or proxy with IAM authentication enabled (db-…, cluster-…, prx-…). Each function
      except the migrator then logs in with IAM as its own user, which is recommended. If it is empty, the functions use a secret.
      For a blue/green switchover, give both ids, separated by a comma.
    Type: String
    Default: ""
  DatabaseOwner:
    Description: >-
      The name of a master user that has no password, such as postgres in Aurora's express configuration. Set it instead of
      DatabaseSecretArn. The migrator then also logs in with IAM.
    Type: String
    Default: ""
    AllowedPattern: ^[A-Za-z0-9_]*$
    ConstraintDescription: must be empty or the name of a database user
  FunctionSecretArn:
    Description: >-
      A second secret, with the credentials of a user that owns nothing; see docs/database.md to create it. Without IAM, all
      functions except the migrator log in with it. If it is empty, they use DatabaseSecretArn.
    Type: String
    Default: ""
    AllowedPattern: ^(arn:aws[a-z-]*:secretsmanager:[a-z0-9-]+:[0-9]{12}:secret:[A-Za-z0-9/_+=.@!-]+-[A-Za-z0-9]{6})?$
    ConstraintDescription: must be empty or the full ARN of a secret, including the final hyphen and six characters
  PoolerHost:
    Description: >-
      The host of RDS Proxy or pgbouncer in transaction mode, on the database's port. All functions except the migrator connect
      to it. Leave it empty if there is no pooler.
    Type: String
    Default: ""
  VpcId:
    Description: "The database's VPC. If it is empty, the functions run outside any VPC and can reach only public addresses."
    Type: String
    Default: ""
    AllowedPattern: ^(vpc-[0-9a-f]+)?$
  SubnetIds:
    Description: "Two or more private subnets of the VPC in VpcId, separated by commas without spaces."
    Type: String
    Default: ""
    AllowedPattern: ^(subnet-[0-9a-f]+(,subnet-[0-9a-f]+)*)?$
  DatabaseSecurityGroupId:
    Description: >-
      The database's security group in that VPC. The stack adds an inbound rule to it for the functions. If it is empty, add that
      rule yourself.
    Type: String
    Default: ""
    AllowedPattern: ^(sg-[0-9a-f]+)?$
  VpcEndpoints:
    Description: >-
      How functions in a VPC reach AWS. Use none if the VPC already has a NAT gateway or the endpoints. To have the stack create
      the endpoints, list the subnets' route tables (rtb-…,rtb-…), or use interface if they already have an S3 endpoint.
    Type: String
    Default: ""
    AllowedPattern: ^(none|interface|rtb-[0-9a-f]+(,rtb-[0-9a-f]+)*)?$
    ConstraintDescription: must be none, interface or route tables separated by commas without spaces
  # >>> parameters
  ConfigUri:
    Description: "The configuration file, as s3://bucket/key. If it is empty, the stack has no real sources, which is enough for `make smoke`."
    Type: String
    Default: ""
    AllowedPattern: ^((s3:/)?/.+)?$
  SourceBucket:
    Description: "The bucket of the configuration's S3 sources. Leave it empty if there are none."
    Type: String
    Default: ""
  # <<<
  AlarmEmail:
    Description: >-
      The address to email when an alarm fires or clears. AWS first sends it a confirmation link. Pass none if you subscribe to
      AlarmTopicArn yourself.
    Type: String
    AllowedPattern: ^(none|[^@ ]+@[^@ ]+)$
    ConstraintDescription: must be a single email address, or none
  MaximumConcurrency:
    Description: >-
      How many invocations of each consumer run concurrently. Each uses up to four connections, plus any that handlers open.
      tailcar smoke warns if the account's concurrency limit or the database's connection limit is too low for this.
    Type: Number
    Default: 2
    MinValue: 2
    MaxValue: 1000
  Profile:
    Description: >-
      With standard, messages are sent in a fraction of a second. With economy that takes about a minute, and costs less. With
      on-demand, your service wakes the relay, which is as fast as standard and as cheap when idle as economy. The local and manual
      profiles have short timeouts, for tests. With manual, collector and relay run only when invoked.
    Type: String
    Default: standard
    AllowedValues: [standard, on-demand, economy, local, manual]

Conditions:
  MakesOutboxCluster: !Equals [!Ref NewDatabase, aurora]
  ByIam: !Or [!Condition MakesOutboxCluster, !Not [!Equals [!Ref DatabaseResourceId, ""]]]
  OwnerByIam: !Or [!Condition MakesOutboxCluster, !Not [!Equals [!Ref DatabaseOwner, ""]]]
  OwnerBySecret: !Not [!Equals [!Ref DatabaseSecretArn, ""]]
  BySecret: !Not [!Condition ByIam]
  HasFunctionSecret: !Not [!Equals [!Ref FunctionSecretArn, ""]]
  HasOwnLogin: !And # other than the owner's secret
    - !Condition OwnerBySecret
    - !Or [!Condition ByIam, !And [!Condition HasFunctionSecret, !Not [!Equals [!Ref FunctionSecretArn, !Ref DatabaseSecretArn]]]]
  HasHost: !Not [!Equals [!Ref DatabaseHost, ""]]
  ByPooler: !Not [!Equals [!Ref PoolerHost, ""]]
  InVpc: !Not [!Equals [!Ref VpcId, ""]]
  OpensDatabase: !And [!Condition InVpc, !Not [!Equals [!Ref DatabaseSecurityGroupId, ""]]]
  MakesEndpoints: !And [!Condition InVpc, !Not [!Equals [!Ref VpcEndpoints, none]]]
  MakesS3Endpoint: !And [!Condition MakesEndpoints, !Not [!Equals [!Ref VpcEndpoints, interface]]]
  RestrictsEndpoints: !Equals [*endpoints-reach, this-account]
  SendsEvents: !Not [!Equals [*event-queues, ""]]
  MailsAlarms: !Not [!Equals [!Ref AlarmEmail, none]]
  # CloudFormation lacks AWS::Lambda::Url in these regions. One !Or takes ten conditions.
  # >>> regions without function URLs
  HasFunctionUrls: !Not
    - !Or
      - !Or
        - !Equals [!Ref AWS::Region, ap-east-2]
        - !Equals [!Ref AWS::Region, ap-south-2]
        - !Equals [!Ref AWS::Region, ap-southeast-4]
        - !Equals [!Ref AWS::Region, ap-southeast-5]
        - !Equals [!Ref AWS::Region, ap-southeast-6]
        - !Equals [!Ref AWS::Region, ap-southeast-7]
      - !Or
        - !Equals [!Ref AWS::Region, ca-west-1]
        - !Equals [!Ref AWS::Region, cn-northwest-1]
        - !Equals [!Ref AWS::Region, eu-central-2]
        - !Equals [!Ref AWS::Region, eu-south-2]
        - !Equals [!Ref AWS::Region, il-central-1]
        - !Equals [!Ref AWS::Region, me-central-1]
        - !Equals [!Ref AWS::Region, mx-central-1]
        - !Equals [!Ref AWS::Region, us-gov-east-1]
        - !Equals [!Ref AWS::Region, us-gov-west-1]
  # <<<
  # >>> conditions
  HasConfig: !Not [!Equals [!Ref ConfigUri, ""]]
  HasSourceBucket: !Not [!Equals [!Ref SourceBucket, ""]]
  # <<<

Rules:
  OnDemandNeedsPipeline:
    Assertions:
      - Assert: !Not [!Equals [!Ref Profile, on-demand]]
        AssertDescription: Profile=on-demand does not suit the market pipeline, which has work every minute. Choose standard or economy.
  NewDatabaseExcludesAnother:
    RuleCondition: !Equals [!Ref NewDatabase, aurora]
    Assertions:
      - Assert: !Equals [!Ref DatabaseSecretArn, ""]
        AssertDescription: Set either NewDatabase=aurora or DatabaseSecretArn, which is for an existing database, but not both.
      - Assert: !Equals [!Ref DatabaseHost, ""]
        AssertDescription: Set either NewDatabase=aurora or DatabaseHost, which is for an existing database, but not both.
      - Assert: !Equals [!Ref DatabaseResourceId, ""]
        AssertDescription: Set either NewDatabase=aurora or DatabaseResourceId, which is for an existing database, but not both.
      - Assert: !Equals [!Ref DatabaseOwner, ""]
        AssertDescription: Set either NewDatabase=aurora or DatabaseOwner, which is for an existing database, but not both.
      - Assert: !Equals [!Ref FunctionSecretArn, ""]
        AssertDescription: Set either NewDatabase=aurora or FunctionSecretArn, which is for an existing database, but not both.
      - Assert: !Equals [!Ref PoolerHost, ""]
        AssertDescription: Set either NewDatabase=aurora or PoolerHost, which is for an existing database, but not both.
      - Assert: !Equals [!Ref VpcId, ""]
        AssertDescription: Set either NewDatabase=aurora or VpcId, which is for an existing database, but not both.
      - Assert: !Equals [!Ref DatabaseSecurityGroupId, ""]
        AssertDescription: Set either NewDatabase=aurora or DatabaseSecurityGroupId, which is for an existing database, but not both.
      - Assert: !Not [!Equals [!Ref DatabaseName, ""]]
        AssertDescription: NewDatabase=aurora also requires DatabaseName.
  NeedsDatabase:
    RuleCondition: !And [!Equals [!Ref NewDatabase, none], !Equals [!Ref DatabaseOwner, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref DatabaseSecretArn, ""]]
        AssertDescription: Set DatabaseSecretArn or DatabaseOwner, or NewDatabase=aurora to create a database.
  OwnerNeedsIam:
    RuleCondition: !Not [!Equals [!Ref DatabaseOwner, ""]]
    Assertions:
      - Assert: !Equals [!Ref DatabaseSecretArn, ""]
        AssertDescription: Set either DatabaseSecretArn or DatabaseOwner, but not both.
      - Assert: !Not [!Equals [!Ref DatabaseResourceId, ""]]
        AssertDescription: DatabaseOwner also requires DatabaseResourceId.
  IamNeedsHost:
    RuleCondition: !Not [!Equals [!Ref DatabaseResourceId, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref DatabaseHost, ""]]
        AssertDescription: DatabaseResourceId also requires DatabaseHost.
      - Assert: !Equals [!Ref FunctionSecretArn, ""]
        AssertDescription: Set either DatabaseResourceId or FunctionSecretArn, but not both.
  VpcNeedsSubnets:
    RuleCondition: !Not [!Equals [!Ref VpcId, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref SubnetIds, ""]]
        AssertDescription: VpcId also requires SubnetIds.
      - Assert: !Not [!Equals [!Ref VpcEndpoints, ""]]
        AssertDescription: VpcId also requires VpcEndpoints. Set it to none if the VPC has a NAT gateway.
  SubnetsNeedVpc:
    RuleCondition: !Equals [!Ref VpcId, ""]
    Assertions:
      - Assert: !Equals [!Ref SubnetIds, ""]
        AssertDescription: SubnetIds has no effect without VpcId.

Mappings:
  # Seconds. In each profile:
  #   a function's timeout < its longest lease (timeout + LeaseMargin) < Visibility <= ReconcilerDelay
  #   6 x ConsumerTimeout <= Visibility: AWS recommends it, so that throttled deliveries are not lost
  #   RelayLinger < RelayTimeout, with time for a last call; a run ends once the next has begun, which can take 2 minutes
  #   the longest upload and transaction < SweepGrace
  Times:
    standard: &standard
      # >>> times
      ConsumerTimeout: 45
      Visibility: 270
      ReconcilerDelay: 300
      RelayLinger: 135
      CollectorTimeout: 55 # a window closes inside its minute
      # <<<
      Schedule: ENABLED
      RelayTimeout: 150
      RepairTimeout: 45
      SweepTimeout: 300
      MigratorTimeout: 900
      LeaseMargin: 10
      SweepGrace: 86400
    on-demand: { <<: *standard, RelayLinger: 75, RelayTimeout: 90 } # at most
    economy: { <<: *standard, RelayLinger: 0 }
    local: &local
      <<: *standard
      ConsumerTimeout: 6
      RepairTimeout: 30
      SweepTimeout: 60
      MigratorTimeout: 60
      LeaseMargin: 2
      Visibility: 36
      ReconcilerDelay: 40
      SweepGrace: 120
    manual: { <<: *local, Schedule: DISABLED, RelayLinger: 3 }
  # Queue < DeadLetterQueue, since a message's age counts from its first sending; the sum < RETENTION_DAYS of the janitor.
  Retention:
    Seconds: { Queue: 345600, DeadLetterQueue: 1209600 } # 4 days; 14 days, the longest there is

Globals:
  Function: # what every function has; each adds its own
    Runtime: provided.al2023
    Handler: bootstrap
    CodeUri: .
    # >>> properties of all functions
    Architectures: [x86_64]
    MemorySize: 512
    # <<<
    Timeout: !FindInMap [Times, !Ref Profile, RepairTimeout]
    LoggingConfig: { LogFormat: JSON, ApplicationLogLevel: INFO } # metrics are logged at INFO, so no higher level is possible
    EventInvokeConfig: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 } # the next scheduled run is the retry
    VpcConfig: !If
      - InVpc
      - { SubnetIds: !Split [",", !Ref SubnetIds], SecurityGroupIds: [!Ref FunctionSecurityGroup] }
      - !Ref AWS::NoValue
    Environment:
      Variables:
        STACK_NAME: !Ref AWS::StackName
        DATABASE_SECRET_ARN: !If
          - BySecret
          - !If [HasFunctionSecret, !Ref FunctionSecretArn, !Ref DatabaseSecretArn]
          - !Ref AWS::NoValue
        DATABASE_HOST: !If
          - ByPooler
          - !Ref PoolerHost
          - &outbox-host !If
            - MakesOutboxCluster
            - !GetAtt OutboxCluster.Endpoint.Address
            - !If [HasHost, !Select [0, !Split [":", !Ref DatabaseHost]], !Ref AWS::NoValue]
        DATABASE_PORT: !If
          - MakesOutboxCluster
          - !GetAtt OutboxCluster.Endpoint.Port
          - !If [HasHost, &database-port !Select [1, !Split [":", !Sub "${DatabaseHost}:5432"]], !Ref AWS::NoValue]
        DATABASE_NAME: !Ref DatabaseName
        DATABASE_POOLER: !If [ByPooler, transaction, none]
        FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, RepairTimeout]
        LEASE_MARGIN_SECONDS: !FindInMap [Times, !Ref Profile, LeaseMargin]
        VISIBILITY_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, Visibility]
        RECONCILER_DELAY_SECONDS: !FindInMap [Times, !Ref Profile, ReconcilerDelay]
        # >>> environment of all functions
        DATABASE_CONNECTIONS_MAX: 4
        TAILCAR_CONFIG: !Ref ConfigUri # empty: the bundled one
        # <<<

Resources:
  # ── Database: only with NewDatabase=aurora; it has no VPC and no password, and outlives the stack ──────────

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

  # ── Network: only with VpcId; who may reach whom, and the endpoints a private subnet needs ─────────────────

  FunctionSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: InVpc
    DependsOn: MigratorRole # it must outlive this group: Lambda deletes the network interfaces with the last function's role
    Properties:
      GroupDescription: !Sub Functions of ${AWS::StackName}
      VpcId: !Ref VpcId
      SecurityGroupEgress:
        - Description: PostgreSQL
          IpProtocol: tcp
          FromPort: *database-port
          ToPort: *database-port
          CidrIp: 0.0.0.0/0
        - { Description: HTTPS, IpProtocol: tcp, FromPort: 443, ToPort: 443, CidrIp: 0.0.0.0/0 }
        # >>> egress rules
        # <<<

  DatabaseIngress:
    Type: AWS::EC2::SecurityGroupIngress
    Condition: OpensDatabase
    Properties:
      Description: !Sub Functions of ${AWS::StackName}
      GroupId: !Ref DatabaseSecurityGroupId
      IpProtocol: tcp
      FromPort: *database-port
      ToPort: *database-port
      SourceSecurityGroupId: !Ref FunctionSecurityGroup

  EndpointSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: MakesEndpoints
    Properties:
      GroupDescription: !Sub Endpoints of ${AWS::StackName}
      VpcId: !Ref VpcId
      SecurityGroupIngress:
        # Their private names are valid in the whole VPC, so everybody in it uses these endpoints. AWS still asks for
        # credentials.
        - { Description: Everybody in the VPC, IpProtocol: tcp, FromPort: 443, ToPort: 443, CidrIp: 0.0.0.0/0 }

  SqsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: MakesEndpoints
    Properties:
      VpcEndpointType: Interface
      ServiceName: !Sub com.amazonaws.${AWS::Region}.sqs
      PolicyDocument: # a compromised function can send nothing to another account, except events
        Version: "2012-10-17"
        Statement:
          - &in-this-account
            Sid: ThisAccount
            Effect: Allow
            Principal: "*"
            Action: "*"
            Resource: "*"
            Condition: !If [RestrictsEndpoints, { StringEquals: { "aws:ResourceAccount": !Ref AWS::AccountId } }, !Ref AWS::NoValue]
          - !If
            - SendsEvents
            - Sid: Events
              Effect: Allow
              Principal: "*"
              Action: [sqs:SendMessage, sqs:GetQueueAttributes]
              Resource: !Split [",", *event-queues]
            - !Ref AWS::NoValue
      VpcId: !Ref VpcId
      SubnetIds: !Split [",", !Ref SubnetIds]
      SecurityGroupIds: [!Ref EndpointSecurityGroup]
      PrivateDnsEnabled: true

  SecretsManagerEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: MakesEndpoints
    Properties:
      VpcEndpointType: Interface
      ServiceName: !Sub com.amazonaws.${AWS::Region}.secretsmanager
      PolicyDocument: { Version: "2012-10-17", Statement: [*in-this-account] }
      VpcId: !Ref VpcId
      SubnetIds: !Split [",", !Ref SubnetIds]
      SecurityGroupIds: [!Ref EndpointSecurityGroup]
      PrivateDnsEnabled: true

  S3Endpoint: # for artifacts, and for the migrator's answer to CloudFormation
    Type: AWS::EC2::VPCEndpoint
    Condition: MakesS3Endpoint
    Properties:
      VpcEndpointType: Gateway
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - *in-this-account
          - Sid: ReadElsewhere # for sources, and for others in these subnets: packages, images
            Effect: Allow
            Principal: "*"
            Action: [s3:GetObject, s3:ListBucket]
            Resource: "*"
          - Sid: AnswerCloudFormation
            Effect: Allow
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub
              - arn:${AWS::Partition}:s3:::cloudformation-custom-resource-response-${Place}/*
              - Place: !Join ["", !Split ["-", !Ref AWS::Region]]
      VpcId: !Ref VpcId
      RouteTableIds: !Split [",", !Ref VpcEndpoints]

  # ── Permissions that depend on a parameter; each role has those it needs ───────────────────────────────────

  JoinNetwork:
    Type: AWS::IAM::ManagedPolicy
    Condition: InVpc
    Properties:
      Description: Lets Lambda attach functions to the VPC, and not the functions' own code
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action:
              - ec2:CreateNetworkInterface
              - ec2:DeleteNetworkInterface
              - ec2:DescribeNetworkInterfaces
              - ec2:DescribeSubnets
              - ec2:AssignPrivateIpAddresses
              - ec2:UnassignPrivateIpAddresses
            Resource: "*" # describing needs it; the next statement denies it to the functions' code
          - Effect: Deny
            Action: ec2:*
            Resource: "*"
            Condition:
              ArnLike:
                lambda:SourceFunctionArn: !Sub arn:${AWS::Partition}:lambda:${AWS::Region}:${AWS::AccountId}:function:${AWS::StackName}-*

  ReadSecret: # the functions' secret, which the migrator tries too
    Type: AWS::IAM::ManagedPolicy
    Condition: BySecret
    Properties:
      Description: Reads the password of the functions' user
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: secretsmanager:GetSecretValue
            Resource: !If [HasFunctionSecret, !Ref FunctionSecretArn, !Ref DatabaseSecretArn]

  DenyOwnersSecret: # whatever other secrets a function is allowed to read
    Type: AWS::IAM::ManagedPolicy
    Condition: HasOwnLogin
    Properties:
      Description: Keeps the password of the schema's owner from functions that have a login of their own
      PolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Deny, Action: "secretsmanager:*", Resource: !Ref DatabaseSecretArn }]

  # ── Migrator: brings the schema up to date before any other function is updated ────────────────────────────

  MigratorFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: migrator } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-migrator
      Description: Applies the migrations that are not applied yet
      Role: !GetAtt MigratorRole.Arn
      Timeout: !FindInMap [Times, !Ref Profile, MigratorTimeout]
      LoggingConfig: { LogGroup: !Ref MigratorLog }
      EventInvokeConfig: { MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 600 } # CloudFormation asks only once
      Environment:
        Variables:
          TAILCAR_FUNCTION: migrator
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, MigratorTimeout]
          DATABASE_SECRET_ARN: !If [OwnerBySecret, !Ref DatabaseSecretArn, !Ref AWS::NoValue] # also if the others use IAM
          DATABASE_IAM_USER: !If [OwnerByIam, &outbox-owner !If [MakesOutboxCluster, postgres, !Ref DatabaseOwner], !Ref AWS::NoValue]
          TAILCAR_NEW_DATABASE: !Ref NewDatabase
          DATABASE_LOGINS: !If [ByIam, iam, none] # whether it creates the other functions' users
          FUNCTION_SECRET_ARN: !If [HasFunctionSecret, !Ref FunctionSecretArn, !Ref AWS::NoValue] # a deploy tries it
          FUNCTION_POOLER_HOST: !If [ByPooler, !Ref PoolerHost, !Ref AWS::NoValue]
          SECURITY_GROUP_PORT: !If [InVpc, *database-port, !Ref AWS::NoValue] # to explain a connection that times out
          DATABASE_POOLER: none # it needs a session, so it goes to the database itself
          DATABASE_HOST: *outbox-host

  MigratorRole:
    Type: AWS::IAM::Role
    Properties:
      # Every role of the stack gets this boundary. To set one, replace `!Ref AWS::NoValue` with a policy's ARN.
      # >>> permissions boundary
      PermissionsBoundary: &boundary-of-roles !Ref AWS::NoValue
      # <<<
      AssumeRolePolicyDocument: &by-lambda
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: sts:AssumeRole }]
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: migrator
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt MigratorLog.Arn }
              - !If
                - OwnerBySecret
                - { Effect: Allow, Action: secretsmanager:GetSecretValue, Resource: !Ref DatabaseSecretArn }
                - !Ref AWS::NoValue
              - !If
                - OwnerByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub
                      - arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Owner}
                      - Id: &outbox-resource-id !If
                          - MakesOutboxCluster
                          - !GetAtt OutboxCluster.DBClusterResourceId
                          - !Select [0, !Split [",", !Ref DatabaseResourceId]]
                        Owner: *outbox-owner
                    - !Sub
                      - arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Owner}
                      - Id: &second-resource-id !If # the first again, if only one is given
                          - MakesOutboxCluster
                          - !GetAtt OutboxCluster.DBClusterResourceId
                          - !Select [1, !Split [",", !Sub "${DatabaseResourceId},${DatabaseResourceId}"]]
                        Owner: *outbox-owner
                - !Ref AWS::NoValue
              - !If # to try one of the functions' logins
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/tailcar_*monitor_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/tailcar_*monitor_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue

  MigratorLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-migrator", RetentionInDays: *log-days }

  Schema:
    Type: Custom::Schema
    DeletionPolicy: Retain # the schema outlives the stack
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt MigratorFunction.Arn
      ServiceTimeout: 960
      # CloudFormation invokes the migrator when one of the following changes.
      # >>> reasons to migrate
      # `make prepare` writes the hash.
      SchemaHash: 3873870dceb1fe75
      Config: !Ref ConfigUri
      # <<<
      Database: # the migrator reads the name from here
        - !Ref DatabaseSecretArn
        - !If [MakesOutboxCluster, !GetAtt OutboxCluster.Endpoint.Address, !Ref DatabaseHost]
        - !Ref DatabaseName
      # true deploys although another stack runs this outbox. Both then take its jobs, so set it only to move between them.
      # >>> sharing the outbox
      ShareOutbox: false
      # <<<
      Attributes: [RolePrefix, Database] # an older response lacks a new one
      Logins: !If [ByIam, *outbox-resource-id, none]
      Owner: !Ref DatabaseOwner
      FunctionSecret: !Ref FunctionSecretArn
      Pooler: !Ref PoolerHost
      Needs: # what the migrator needs to reach the database, its password and CloudFormation
        - !If [OpensDatabase, !Ref DatabaseIngress, !Ref AWS::NoValue]
        - !If [MakesEndpoints, !Ref SecretsManagerEndpoint, !Ref AWS::NoValue]
        - !If [MakesS3Endpoint, !Ref S3Endpoint, !Ref AWS::NoValue]

  # ── Relay: the only sender; sends first and marks after, each destination on its own ───────────────────────

  RelayFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: relay } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-relay
      Description: Sends outbox events to their queues
      Role: !GetAtt RelayRole.Arn
      LoggingConfig: { LogGroup: !Ref RelayLog }
      Timeout: !FindInMap [Times, !Ref Profile, RelayTimeout]
      # >>> properties of the relay
      MemorySize: 256 # it runs all the time, so memory is most of its cost
      # <<<
      Environment:
        Variables:
          TAILCAR_FUNCTION: relay
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}relay_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, RelayTimeout]
          RELAY_LINGER_SECONDS: !FindInMap [Times, !Ref Profile, RelayLinger]
          QUEUE_URLS: !Sub '{"explain": "${ExplainQueue}", "news": "${NewsQueue}", "price": "${PriceQueue}"}'
          EVENT_QUEUE_ARNS: *event-queues
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-relay
            ScheduleExpression: rate(1 minute)
            State: !FindInMap [Times, !Ref Profile, Schedule]
            RetryPolicy: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  RelayRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: relay
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt RelayLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}relay_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}relay_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [sqs:SendMessage, sqs:GetQueueAttributes] # the latter for a queue's longest message
                Resource: [!GetAtt ExplainQueue.Arn, !GetAtt NewsQueue.Arn, !GetAtt PriceQueue.Arn]
              - !If
                - SendsEvents
                - Effect: Allow
                  Action: [sqs:SendMessage, sqs:GetQueueAttributes]
                  Resource: !Split [",", *event-queues]
                - !Ref AWS::NoValue
              # >>> permissions of the relay
              # <<<

  RelayLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-relay", RetentionInDays: *log-days }

  # ── Destination explain ────────────────────────────────────────────────────────────────────────────────────

  ExplainQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-explain
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, Queue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]
      # Above max_attempts + 2: the message of a job that only waits does not reach the dead-letter queue.
      RedrivePolicy: { deadLetterTargetArn: !GetAtt ExplainDeadLetterQueue.Arn, maxReceiveCount: 20 }

  ExplainDeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-explain-dead-letter
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]

  ExplainConsumerFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: explain-consumer } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-explain-consumer
      Description: Runs the jobs of explain
      Role: !GetAtt ExplainConsumerRole.Arn
      LoggingConfig: { LogGroup: !Ref ExplainConsumerLog }
      Timeout: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
      # >>> properties of explain
      # <<<
      Environment:
        Variables:
          TAILCAR_FUNCTION: explain-consumer
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}consumer_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
          QUEUE_URL: !Ref ExplainQueue
          # >>> environment of explain
          # <<<
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt ExplainQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
            # Above 10, add `MaximumBatchingWindowInSeconds: 1`; a lone job may then wait 20 s. `tailcar init` checks both.
            # >>> batches of explain
            BatchSize: 10
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
            # <<<

  ExplainConsumerRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: explain-consumer
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt ExplainConsumerLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: !GetAtt ExplainQueue.Arn
              # >>> permissions of explain
              - &ask-model # used only if the configuration names a model
                Effect: Allow
                Action: bedrock:InvokeModel
                Resource:
                  - !Sub arn:${AWS::Partition}:bedrock:*::foundation-model/*
                  - !Sub arn:${AWS::Partition}:bedrock:*:${AWS::AccountId}:inference-profile/*
                  - !Sub arn:${AWS::Partition}:bedrock:*:${AWS::AccountId}:application-inference-profile/*
              - &read-model-key
                Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:tailcar/model*
              - Effect: Allow # used only if the configuration names a webhook
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:tailcar/webhook*
              # <<<

  ExplainConsumerLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-explain-consumer", RetentionInDays: *log-days }

  # ── Destination news ───────────────────────────────────────────────────────────────────────────────────────

  NewsQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-news
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, Queue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]
      # Above max_attempts + 2: the message of a job that only waits does not reach the dead-letter queue.
      RedrivePolicy: { deadLetterTargetArn: !GetAtt NewsDeadLetterQueue.Arn, maxReceiveCount: 20 }

  NewsDeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-news-dead-letter
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]

  NewsConsumerFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: news-consumer } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-news-consumer
      Description: Runs the jobs of news
      Role: !GetAtt NewsConsumerRole.Arn
      LoggingConfig: { LogGroup: !Ref NewsConsumerLog }
      Timeout: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
      # >>> properties of news
      # <<<
      Environment:
        Variables:
          TAILCAR_FUNCTION: news-consumer
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}consumer_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
          QUEUE_URL: !Ref NewsQueue
          # >>> environment of news
          ARTIFACT_BUCKET: !Ref ArtifactBucket
          # <<<
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt NewsQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
            # Above 10, add `MaximumBatchingWindowInSeconds: 1`; a lone job may then wait 20 s. `tailcar init` checks both.
            # >>> batches of news
            BatchSize: 10
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
            # <<<

  NewsConsumerRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: news-consumer
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt NewsConsumerLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: !GetAtt NewsQueue.Arn
              # >>> permissions of news
              - { Effect: Allow, Action: s3:GetObject, Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }
              # Without it a missing object answers 403.
              - { Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt ArtifactBucket.Arn }
              - *ask-model
              - *read-model-key
              # <<<

  NewsConsumerLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-news-consumer", RetentionInDays: *log-days }

  # ── Destination price ──────────────────────────────────────────────────────────────────────────────────────

  PriceQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-price
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, Queue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]
      # Above max_attempts + 2: the message of a job that only waits does not reach the dead-letter queue.
      RedrivePolicy: { deadLetterTargetArn: !GetAtt PriceDeadLetterQueue.Arn, maxReceiveCount: 20 }

  PriceDeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-price-dead-letter
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]

  PriceConsumerFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: price-consumer } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-price-consumer
      Description: Runs the jobs of price
      Role: !GetAtt PriceConsumerRole.Arn
      LoggingConfig: { LogGroup: !Ref PriceConsumerLog }
      Timeout: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
      # >>> properties of price
      # <<<
      Environment:
        Variables:
          TAILCAR_FUNCTION: price-consumer
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}consumer_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
          QUEUE_URL: !Ref PriceQueue
          # >>> environment of price
          # <<<
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt PriceQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
            # Above 10, add `MaximumBatchingWindowInSeconds: 1`; a lone job may then wait 20 s. `tailcar init` checks both.
            # >>> batches of price
            BatchSize: 10
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
            # <<<

  PriceConsumerRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: price-consumer
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt PriceConsumerLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}consumer_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: !GetAtt PriceQueue.Arn
              # >>> permissions of price
              # <<<

  PriceConsumerLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-price-consumer", RetentionInDays: *log-days }

  # ── Dead-letter: has jobs sent again whose message SQS gave up ─────────────────────────────────────────────

  DeadLetterFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: dead-letter } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-dead-letter
      Description: Handles messages from the dead-letter queues
      Role: !GetAtt DeadLetterRole.Arn
      LoggingConfig: { LogGroup: !Ref DeadLetterLog }
      Timeout: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
      Environment:
        Variables:
          TAILCAR_FUNCTION: dead-letter
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}dead_letter_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, ConsumerTimeout]
          QUEUE_URLS: !Sub '{"explain": "${ExplainDeadLetterQueue}", "news": "${NewsDeadLetterQueue}", "price": "${PriceDeadLetterQueue}"}'
      Events:
        "Explain":
          Type: SQS
          Properties:
            Queue: !GetAtt ExplainDeadLetterQueue.Arn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: 2 }
        "News":
          Type: SQS
          Properties:
            Queue: !GetAtt NewsDeadLetterQueue.Arn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: 2 }
        "Price":
          Type: SQS
          Properties:
            Queue: !GetAtt PriceDeadLetterQueue.Arn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: 2 }

  DeadLetterRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: dead-letter
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt DeadLetterLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}dead_letter_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}dead_letter_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: [!GetAtt ExplainDeadLetterQueue.Arn, !GetAtt NewsDeadLetterQueue.Arn, !GetAtt PriceDeadLetterQueue.Arn]

  DeadLetterLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-dead-letter", RetentionInDays: *log-days }

  # ── Reconciler: each minute, has lost messages sent again ──────────────────────────────────────────────────

  ReconcilerFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: reconciler } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-reconciler
      Description: Has lost messages sent again
      Role: !GetAtt ReconcilerRole.Arn
      LoggingConfig: { LogGroup: !Ref ReconcilerLog }
      Environment:
        Variables:
          TAILCAR_FUNCTION: reconciler
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}reconciler_login", !Ref AWS::NoValue]
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-reconciler
            ScheduleExpression: rate(1 minute)
            State: ENABLED
            RetryPolicy: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  ReconcilerRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: reconciler
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt ReconcilerLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}reconciler_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}reconciler_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue

  ReconcilerLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-reconciler", RetentionInDays: *log-days }

  # ── Janitor: every five minutes, removes old rows ──────────────────────────────────────────────────────────

  JanitorFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: janitor } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-janitor
      Description: Removes finished jobs and sent events past their retention
      Role: !GetAtt JanitorRole.Arn
      LoggingConfig: { LogGroup: !Ref JanitorLog }
      Timeout: !FindInMap [Times, !Ref Profile, SweepTimeout]
      Environment:
        Variables:
          TAILCAR_FUNCTION: janitor
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}janitor_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, SweepTimeout]
          QUEUE_RETENTION_SECONDS: !FindInMap [Retention, Seconds, Queue]
          DEAD_LETTER_RETENTION_SECONDS: !FindInMap [Retention, Seconds, DeadLetterQueue]
          # >>> retention
          RETENTION_DAYS: 35 # longer than a message can spend in a queue and its dead-letter queue
          # <<<
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-janitor
            ScheduleExpression: rate(5 minutes)
            State: ENABLED
            RetryPolicy: { MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 600 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  JanitorRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: janitor
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt JanitorLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}janitor_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}janitor_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue

  JanitorLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-janitor", RetentionInDays: *log-days }

  # ── Monitor: each minute, emits the gauges that the alarms watch ───────────────────────────────────────────

  MonitorFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: monitor } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-monitor
      Description: Emits the gauges that the alarms watch
      Role: !GetAtt MonitorRole.Arn
      LoggingConfig: { LogGroup: !Ref MonitorLog }
      Environment:
        Variables:
          TAILCAR_FUNCTION: monitor
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}monitor_login", !Ref AWS::NoValue]
          DEAD_LETTER_QUEUE_URLS: !Sub '{"explain": "${ExplainDeadLetterQueue}", "news": "${NewsDeadLetterQueue}", "price": "${PriceDeadLetterQueue}"}'
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-monitor
            ScheduleExpression: rate(1 minute)
            State: ENABLED
            RetryPolicy: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  MonitorRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: monitor
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt MonitorLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}monitor_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}monitor_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: sqs:GetQueueAttributes
                Resource: [!GetAtt ExplainDeadLetterQueue.Arn, !GetAtt NewsDeadLetterQueue.Arn, !GetAtt PriceDeadLetterQueue.Arn]

  MonitorLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-monitor", RetentionInDays: *log-days }

  ScheduleDeadLetterQueue: # scheduled invocations that could not be delivered
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Join ["-", [!Ref AWS::StackName, schedule-dead-letter]]
      SqsManagedSseEnabled: true
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]

  # ── Artifacts: what is too large for a row; no object is ever overwritten ──────────────────────────────────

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

  SweeperFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: sweeper } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-sweeper
      Description: Deletes objects whose writers died before their commit
      Role: !GetAtt SweeperRole.Arn
      LoggingConfig: { LogGroup: !Ref SweeperLog }
      Timeout: !FindInMap [Times, !Ref Profile, SweepTimeout]
      Environment:
        Variables:
          TAILCAR_FUNCTION: sweeper
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}sweeper_login", !Ref AWS::NoValue]
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, SweepTimeout]
          ARTIFACT_BUCKET: !Ref ArtifactBucket
          SWEEP_GRACE_SECONDS: !FindInMap [Times, !Ref Profile, SweepGrace]
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-sweeper
            ScheduleExpression: rate(1 hour)
            State: ENABLED
            RetryPolicy: { MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 600 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  SweeperRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: sweeper
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt SweeperLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}sweeper_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}sweeper_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - { Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt ArtifactBucket.Arn }
              # Never a version, so that a deletion can be undone for a week.
              - { Effect: Allow, Action: s3:DeleteObject, Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }

  SweeperLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-sweeper", RetentionInDays: *log-days }

  # ── People: signed requests only; attach Read to those who may look, Operate to those who may act ──────────

  ApiFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: api } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-api
      Description: Serves the pages and their JSON
      Role: !GetAtt ApiRole.Arn
      LoggingConfig: { LogGroup: !Ref ApiLog }
      Environment:
        Variables:
          TAILCAR_FUNCTION: api
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}api_login", !Ref AWS::NoValue]
          TAILCAR_DELETE_AND_COPY: *delete-and-copy

  ApiRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: api
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt ApiLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}api_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}api_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue

  ApiLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-api", RetentionInDays: *log-days }

  ApiFunctionUrl:
    Type: AWS::Lambda::Url
    Condition: HasFunctionUrls
    Properties: { TargetFunctionArn: !Ref ApiFunction, AuthType: AWS_IAM }

  OperatorFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: operator } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-operator
      Description: Redrives and dismisses jobs for a person
      Role: !GetAtt OperatorRole.Arn
      LoggingConfig: { LogGroup: !Ref OperatorLog }
      Environment:
        Variables:
          TAILCAR_FUNCTION: operator
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}operator_login", !Ref AWS::NoValue]
          TAILCAR_DELETE_AND_COPY: *delete-and-copy
          TAILCAR_CALLERS: !If [HasFunctionUrls, verified, unverified] # only a URL tells the function who signed

  OperatorRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns:
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
      Policies:
        - PolicyName: operator
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt OperatorLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}operator_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}operator_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue

  OperatorLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-operator", RetentionInDays: *log-days }

  OperatorFunctionUrl:
    Type: AWS::Lambda::Url
    Condition: HasFunctionUrls
    Properties: { TargetFunctionArn: !Ref OperatorFunction, AuthType: AWS_IAM }

  Read:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: !Sub Reads the pages of ${AWS::StackName}
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - { Effect: Allow, Action: lambda:InvokeFunctionUrl, Resource: !GetAtt ApiFunction.Arn }
          # Not directly where there is a URL, or somebody could send an event that names another caller.
          - Effect: Allow
            Action: lambda:InvokeFunction
            Resource: !GetAtt ApiFunction.Arn
            Condition: &by-url !If [HasFunctionUrls, { Bool: { "lambda:InvokedViaFunctionUrl": true } }, !Ref AWS::NoValue]
          - Effect: Allow
            Action: cloudformation:DescribeStacks # to find the URLs, by the stack's name and so whatever its id
            Resource: !Sub arn:${AWS::Partition}:cloudformation:${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}/*

  Operate:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: !Sub Redrives and dismisses jobs of ${AWS::StackName}
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - { Effect: Allow, Action: lambda:InvokeFunctionUrl, Resource: !GetAtt OperatorFunction.Arn }
          - { Effect: Allow, Action: lambda:InvokeFunction, Resource: !GetAtt OperatorFunction.Arn, Condition: *by-url }

  # ── Alarms: to one topic ───────────────────────────────────────────────────────────────────────────────────

  AlarmTopic:
    Type: AWS::SNS::Topic
    Properties: { TopicName: !Sub "${AWS::StackName}-alarms" }

  AlarmMail:
    Type: AWS::SNS::Subscription
    Condition: MailsAlarms
    Properties: { TopicArn: !Ref AlarmTopic, Protocol: email, Endpoint: !Ref AlarmEmail }

  DeadJobsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties: &dead-jobs
      AlarmDescription: !Sub "There are dead integration events, or dead jobs in a destination that has no consumer. Run `tailcar dead --stack ${AWS::StackName} --region ${AWS::Region}`, or see http://127.0.0.1:4780/pipeline#dead (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Fix the cause and retry the jobs with `tailcar redrive`, or give up on them with `tailcar dismiss`. See Tailcar's manual: Respond to alarms, DeadJobs"
      Namespace: Tailcar
      MetricName: DeadJobs
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Destination, Value: (other) }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: ignore # while the monitor is down nobody knows, so the state stays
      AlarmActions: [!Ref AlarmTopic]
      OKActions: [!Ref AlarmTopic]

  ExplainDeadJobsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "Destination explain has dead jobs. Run `tailcar dead --stack ${AWS::StackName} --region ${AWS::Region}`, or see http://127.0.0.1:4780/pipeline#dead (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Fix the cause and retry the jobs with `tailcar redrive`, or give up on them with `tailcar dismiss`. See Tailcar's manual: Respond to alarms, DeadJobs"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Destination, Value: "explain" }]

  NewsDeadJobsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "Destination news has dead jobs. Run `tailcar dead --stack ${AWS::StackName} --region ${AWS::Region}`, or see http://127.0.0.1:4780/pipeline#dead (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Fix the cause and retry the jobs with `tailcar redrive`, or give up on them with `tailcar dismiss`. See Tailcar's manual: Respond to alarms, DeadJobs"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Destination, Value: "news" }]

  PriceDeadJobsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "Destination price has dead jobs. Run `tailcar dead --stack ${AWS::StackName} --region ${AWS::Region}`, or see http://127.0.0.1:4780/pipeline#dead (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Fix the cause and retry the jobs with `tailcar redrive`, or give up on them with `tailcar dismiss`. See Tailcar's manual: Respond to alarms, DeadJobs"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Destination, Value: "price" }]

  DeadLetterAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties: &gauge
      <<: *dead-jobs
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }]
      AlarmDescription: !Sub "Messages are stuck in a dead-letter queue (DLQ). `tailcar quarantine --stack ${AWS::StackName} --region ${AWS::Region}` lists those that belong to no job: stop their sender, then purge the queue, which loses no job. For other messages, read the log /aws/lambda/${AWS::StackName}-dead-letter. See Tailcar's manual: Respond to alarms, DeadLetter"
      MetricName: DeadLetterDepth
      EvaluationPeriods: 5

  FailingAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "Most attempts in a destination are failing, or its consumer cannot start or is not finishing any jobs. `tailcar status --stack ${AWS::StackName} --region ${AWS::Region}` shows the cause. If a service is down, `tailcar pause` the destination so that its jobs keep their attempts. Otherwise read the consumer's log, and look at Lambda's errors and throttles on the stack's dashboard. See Tailcar's manual: Respond to alarms, Failing"
      MetricName: FailingDestinations
      # Fires at once, and stays on through the waits between retries.
      EvaluationPeriods: 15
      DatapointsToAlarm: 1

  OldestJobAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "A job has been unfinished for too long: http://127.0.0.1:4780/pipeline (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). `tailcar status --stack ${AWS::StackName} --region ${AWS::Region}` shows whether jobs are unsent, retrying, paused or backlogged, and what to do. See Tailcar's manual: Respond to alarms, OldestJob"
      MetricName: OldestUnfinishedJobAgeSeconds
      EvaluationPeriods: 2
      Threshold: *oldest-job-seconds

  RelayErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "The relay keeps failing, so jobs are not being sent. Its log, /aws/lambda/${AWS::StackName}-relay, usually shows that the database is unavailable, rejects the password or has no connections left. See Tailcar's manual: Respond to alarms, RelayErrors"
      MetricName: RelayErrors
      Statistic: Sum
      EvaluationPeriods: 5
      DatapointsToAlarm: 3
      TreatMissingData: notBreaching

  LanesBackingOffAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "A queue has been unreachable for ten minutes: http://127.0.0.1:4780/pipeline (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Check that the queue exists, and that the relay's role is allowed to send to it and to use its KMS key. Sending resumes automatically. See Tailcar's manual: Respond to alarms, LanesBackingOff"
      MetricName: LanesBackingOff
      Statistic: Minimum
      EvaluationPeriods: 10

  RelayHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: &warms-up { cfn-lint: { config: { ignore_checks: [E3002] } } } # SAM's cfn-lint does not know WarmUpConfiguration
    Properties:
      # A first deploy creates the alarms before the functions. Enough heartbeats end the warm-up early.
      WarmUpConfiguration: &warm-up { WarmUpPeriodDurationInMinutes: 30 }
      <<: &heartbeat
        AlarmDescription: !Sub "The relay has not run successfully for five minutes. Look for the error in the log /aws/lambda/${AWS::StackName}-relay. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. See Tailcar's manual: Respond to alarms, Heartbeat"
        Namespace: Tailcar
        MetricName: Heartbeat
        Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: relay }]
        Statistic: Sum
        Period: 60
        EvaluationPeriods: 5
        ComparisonOperator: LessThanThreshold
        Threshold: 1
        TreatMissingData: breaching
        AlarmActions: [!Ref AlarmTopic]
        OKActions: [!Ref AlarmTopic]

  ReconcilerHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: !Sub "The reconciler has not run successfully for five minutes. Look for the error in the log /aws/lambda/${AWS::StackName}-reconciler. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. See Tailcar's manual: Respond to alarms, Heartbeat"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: reconciler }]
      WarmUpConfiguration: *warm-up

  MonitorHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: !Sub "The monitor has not run successfully for five minutes. Look for the error in the log /aws/lambda/${AWS::StackName}-monitor. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. See Tailcar's manual: Respond to alarms, Heartbeat"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: monitor }]
      WarmUpConfiguration: *warm-up

  SweeperHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: !Sub "The sweeper has not run successfully for two hours. Look for the error in the log /aws/lambda/${AWS::StackName}-sweeper. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. See Tailcar's manual: Respond to alarms, Heartbeat"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: sweeper }]
      Period: 3600
      EvaluationPeriods: 2
      WarmUpConfiguration: { WarmUpPeriodDurationInMinutes: 150 }

  JanitorHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: !Sub "The janitor has not run successfully for two hours. Look for the error in the log /aws/lambda/${AWS::StackName}-janitor. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. See Tailcar's manual: Respond to alarms, Heartbeat"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: janitor }]
      Period: 3600
      EvaluationPeriods: 2
      WarmUpConfiguration: { WarmUpPeriodDurationInMinutes: 150 }

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      DashboardName: !Sub ${AWS::StackName}-${AWS::Region} # all regions share these names
      DashboardBody: !Sub |
        {
          "widgets": [
            {"type": "metric", "x": 0, "y": 0, "width": 12, "height": 6, "properties": {
              "title": "Age of the oldest unfinished work, s", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Tailcar", "WindowAgeSeconds", "Stack", "${AWS::StackName}", {"stat": "Maximum"}],
                ["Tailcar", "OldestUnfinishedJobAgeSeconds", "Stack", "${AWS::StackName}", {"stat": "Maximum"}]]}},
            {"type": "metric", "x": 12, "y": 0, "width": 12, "height": 6, "properties": {
              "title": "Events not sent, jobs not finished, jobs dead", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Tailcar", "NewEvents", "Stack", "${AWS::StackName}", {"stat": "Sum"}],
                ["Tailcar", "UnfinishedJobs", "Stack", "${AWS::StackName}", {"stat": "Sum"}],
                ["Tailcar", "DeadJobs", "Stack", "${AWS::StackName}", {"stat": "Sum"}]]}},
            {"type": "metric", "x": 0, "y": 6, "width": 12, "height": 6, "properties": {
              "title": "Sent and done", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Tailcar", "Published", "Stack", "${AWS::StackName}", {"stat": "Sum"}],
                ["Tailcar", "Succeeded", "Stack", "${AWS::StackName}", {"stat": "Sum"}]]}},
            {"type": "metric", "x": 0, "y": 12, "width": 12, "height": 6, "properties": {
              "title": "Lambda's errors", "region": "${AWS::Region}", "period": 60, "stat": "Sum", "metrics": [
                ["AWS/Lambda", "Errors", "FunctionName", "${AWS::StackName}-explain-consumer"],
                ["AWS/Lambda", "Errors", "FunctionName", "${AWS::StackName}-news-consumer"],
                ["AWS/Lambda", "Errors", "FunctionName", "${AWS::StackName}-price-consumer"],
                ["AWS/Lambda", "Errors", "FunctionName", "${AWS::StackName}-relay"]]}},
            {"type": "metric", "x": 12, "y": 12, "width": 12, "height": 6, "properties": {
              "title": "Lambda's throttles", "region": "${AWS::Region}", "period": 60, "stat": "Sum", "metrics": [
                ["AWS/Lambda", "Throttles", "FunctionName", "${AWS::StackName}-explain-consumer"],
                ["AWS/Lambda", "Throttles", "FunctionName", "${AWS::StackName}-news-consumer"],
                ["AWS/Lambda", "Throttles", "FunctionName", "${AWS::StackName}-price-consumer"],
                ["AWS/Lambda", "Throttles", "FunctionName", "${AWS::StackName}-relay"]]}},
            {"type": "metric", "x": 12, "y": 6, "width": 12, "height": 6, "properties": {
              "title": "Latency, ms", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Tailcar", "CreatedToPublishedMilliseconds", "Stack", "${AWS::StackName}", {"stat": "p99"}],
                ["Tailcar", "ClaimToDoneMilliseconds", "Stack", "${AWS::StackName}", {"stat": "p99"}]]}}
          ]
        }

  # >>> resources
  ReadConfig:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasConfig
    Properties:
      Description: Reads the configuration file, and others whose keys begin with its key
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: !Sub # an ARN has the bucket and key without s3://
              - arn:${AWS::Partition}:s3:::${Object}*
              - Object: !Join ["", !Split ["s3://", !Ref ConfigUri]]

  # ── Collector: each minute, closes the window; artifact first, then one transaction ─────────────────────────

  CollectorFunction:
    Type: AWS::Serverless::Function
    DependsOn: Schema # new code never runs on an old schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: collector } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-collector
      Description: Collects windows, artifact first, then one transaction
      Role: !GetAtt CollectorRole.Arn
      Timeout: !FindInMap [Times, !Ref Profile, CollectorTimeout]
      LoggingConfig: { LogGroup: !Ref CollectorLog }
      Environment:
        Variables:
          FUNCTION_TIMEOUT_SECONDS: !FindInMap [Times, !Ref Profile, CollectorTimeout]
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}collector_login", !Ref AWS::NoValue]
          ARTIFACT_BUCKET: !Ref ArtifactBucket
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            Name: !Sub ${AWS::StackName}-collector
            ScheduleExpression: rate(1 minute)
            State: !FindInMap [Times, !Ref Profile, Schedule]
            RetryPolicy: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 }
            PermissionsBoundary: *boundary-of-roles
            DeadLetterConfig: { Arn: !GetAtt ScheduleDeadLetterQueue.Arn }

  CollectorRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns: &with-config
        - !If [InVpc, !Ref JoinNetwork, !Ref AWS::NoValue]
        - !If [BySecret, !Ref ReadSecret, !Ref AWS::NoValue]
        - !If [HasOwnLogin, !Ref DenyOwnersSecret, !Ref AWS::NoValue]
        - !If [HasConfig, !Ref ReadConfig, !Ref AWS::NoValue]
      Policies:
        - PolicyName: collector
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt CollectorLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}collector_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}collector_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - { Effect: Allow, Action: s3:PutObject, Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }
              - Effect: Allow # the keys of providers
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:tailcar/*
              - !If
                - HasSourceBucket
                - Effect: Allow
                  Action: [s3:GetObject, s3:ListBucket]
                  Resource:
                    - !Sub arn:${AWS::Partition}:s3:::${SourceBucket}
                    - !Sub arn:${AWS::Partition}:s3:::${SourceBucket}/*
                - !Ref AWS::NoValue

  CollectorLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-collector", RetentionInDays: *log-days }

  # ── Inbox: takes news that others send, for signed requests ─────────────────────────────────────────────────

  InboxFunction:
    Type: AWS::Serverless::Function
    IgnoreGlobals: [EventInvokeConfig] # no schedule invokes it
    DependsOn: Schema
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: inbox } }
    Properties:
      FunctionName: !Sub ${AWS::StackName}-inbox
      Description: Stores news that somebody sends, each with its job
      Role: !GetAtt InboxRole.Arn
      LoggingConfig: { LogGroup: !Ref InboxLog }
      Environment:
        Variables:
          DATABASE_IAM_USER: !If [ByIam, !Sub "${Schema.RolePrefix}inbox_login", !Ref AWS::NoValue]
          ARTIFACT_BUCKET: !Ref ArtifactBucket

  InboxFunctionUrl:
    Type: AWS::Lambda::Url
    Condition: HasFunctionUrls
    Properties: { TargetFunctionArn: !Ref InboxFunction, AuthType: AWS_IAM }

  InboxRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: *boundary-of-roles
      AssumeRolePolicyDocument: *by-lambda
      ManagedPolicyArns: *with-config
      Policies:
        - PolicyName: inbox
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt InboxLog.Arn }
              - !If
                - ByIam
                - Effect: Allow
                  Action: rds-db:connect
                  Resource:
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}inbox_login", { Id: *outbox-resource-id }]
                    - !Sub ["arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Id}/${Schema.RolePrefix}inbox_login", { Id: *second-resource-id }]
                - !Ref AWS::NoValue
              - { Effect: Allow, Action: s3:PutObject, Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }

  InboxLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: !Sub "/aws/lambda/${AWS::StackName}-inbox", RetentionInDays: *log-days }

  Send: # for those who send news
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: !Sub Sends news to ${AWS::StackName}
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - { Effect: Allow, Action: lambda:InvokeFunctionUrl, Resource: !GetAtt InboxFunction.Arn }
          - { Effect: Allow, Action: lambda:InvokeFunction, Resource: !GetAtt InboxFunction.Arn, Condition: *by-url }

  # ── The market's alarms ────────────────────────────────────────────────────────────────────────────────────

  WindowAgeAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasConfig # without one there is nothing to collect
    Metadata: *warms-up
    Properties:
      <<: *gauge
      AlarmDescription: "Collection is late. Read the log of the collector, and collect the missed range once it runs again. More in Tailcar's manual: Respond to alarms, WindowAge"
      MetricName: WindowAgeSeconds
      EvaluationPeriods: 2
      Threshold: 180
      TreatMissingData: breaching # the monitor emits it each minute
      WarmUpConfiguration: *warm-up

  BarsIncompleteAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasConfig # without one there is nothing to collect
    Properties: &counter
      <<: *gauge
      TreatMissingData: notBreaching
      AlarmDescription: "Bars may be missing: a source fails, is stale or leaves gaps. The collector logs 'a source is incomplete' with the source and the cause. More in Tailcar's manual: Respond to alarms, BarsIncomplete"
      MetricName: BarsIncomplete
      EvaluationPeriods: 5

  NewsIncompleteAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasConfig # without one there is nothing to collect
    Properties:
      <<: *counter
      AlarmDescription: "News may be missing: a source fails or is stale. The log of the collector names it. More in Tailcar's manual: Respond to alarms, NewsIncomplete"
      MetricName: NewsIncomplete
      EvaluationPeriods: 15

  ModelMisconfiguredAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *counter
      AlarmDescription: "The configured language model is refused or unreachable. A consumer logs 'the model is misconfigured' with the cause: enable the model, or correct its id, url or key. More in Tailcar's manual: Respond to alarms, ModelMisconfigured"
      MetricName: ModelMisconfigured
      # Fires at once, and does not end in each pause between two news items.
      DatapointsToAlarm: 1
      EvaluationPeriods: 60

  ModelFallbacksAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *counter
      AlarmDescription: "Most calls of the language model are of no use. The consumers log 'falling back to the rules' with the cause: raise max_tokens, or choose another model. More in Tailcar's manual: Respond to alarms, ModelFallbacks"
      MetricName: ModelFallbacks
      Statistic: Average
      Period: 900
      EvaluationPeriods: 2
      Threshold: 0.5

  CollectorHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: "The collector has had no successful run for five minutes. Check its schedule, and its log for the error. More in Tailcar's manual: Respond to alarms, Heartbeat"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: collector }]
      WarmUpConfiguration: *warm-up
  # <<<

Outputs:
  OutboxDatabase: { Description: Your service must enqueue jobs in this database., Value: !GetAtt Schema.Database }
  OutboxClusterId: { Condition: MakesOutboxCluster, Description: This cluster outlives the stack and keeps incurring charges., Value: !Ref OutboxCluster }
  OutboxOwner: # `tailcar database-url` signs a token for it
    Condition: OwnerByIam
    Value: !If
      - MakesOutboxCluster
      - !Sub postgres@${OutboxCluster.Endpoint.Address}:${OutboxCluster.Endpoint.Port}
      - !Sub ${DatabaseOwner}@${DatabaseHost}
  ExplainQueueUrl: { Value: !Ref ExplainQueue }
  ExplainDeadLetterQueueUrl: { Value: !Ref ExplainDeadLetterQueue }
  ExplainConsumerFunctionName: { Value: !Ref ExplainConsumerFunction }
  NewsQueueUrl: { Value: !Ref NewsQueue }
  NewsDeadLetterQueueUrl: { Value: !Ref NewsDeadLetterQueue }
  NewsConsumerFunctionName: { Value: !Ref NewsConsumerFunction }
  PriceQueueUrl: { Value: !Ref PriceQueue }
  PriceDeadLetterQueueUrl: { Value: !Ref PriceDeadLetterQueue }
  PriceConsumerFunctionName: { Value: !Ref PriceConsumerFunction }
  Destinations: { Value: "explain,news,price" }
  DeadLetterFunctionName: { Value: !Ref DeadLetterFunction }
  ArtifactBucket: { Value: !Ref ArtifactBucket }
  SweeperFunctionName: { Value: !Ref SweeperFunction }
  RelayFunctionName: { Value: !Ref RelayFunction }
  ReconcilerFunctionName: { Value: !Ref ReconcilerFunction }
  JanitorFunctionName: { Value: !Ref JanitorFunction }
  MonitorFunctionName: { Value: !Ref MonitorFunction }
  OperatorFunctionName: { Value: !Ref OperatorFunction }
  ApiFunctionName: { Value: !Ref ApiFunction }
  MigratorFunctionName: { Value: !Ref MigratorFunction }
  ApiUrl: { Condition: HasFunctionUrls, Value: !GetAtt ApiFunctionUrl.FunctionUrl }
  OperatorUrl: { Condition: HasFunctionUrls, Value: !GetAtt OperatorFunctionUrl.FunctionUrl }
  ReadPolicyArn: { Value: !Ref Read }
  OperatePolicyArn: { Value: !Ref Operate }
  AlarmTopicArn: { Value: !Ref AlarmTopic }
  ScheduleDeadLetterQueueUrl: { Value: !Ref ScheduleDeadLetterQueue }
  FunctionSecurityGroupId: # let it in where the functions connect to
    Condition: InVpc
    Value: !Ref FunctionSecurityGroup
  # >>> outputs
  CollectorFunctionName: { Value: !Ref CollectorFunction }
  InboxFunctionName: { Value: !Ref InboxFunction }
  InboxUrl: { Condition: HasFunctionUrls, Value: !GetAtt InboxFunctionUrl.FunctionUrl }
  SendPolicyArn: { Value: !Ref Send }
  # <<<

# Made from: {"kind":"market","name":"market","code_uri":".","destinations":{"explain":{"max_receives":20},"news":{"max_receives":20},"price":{"max_receives":20}},"event_queues":[],"artifacts":true}
# Digest: a6fa277285d7288e
