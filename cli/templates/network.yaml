  {{ heading("Network: only with VpcId; who may reach whom, and the endpoints a private subnet needs") }}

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
          {% for each in event_queues %}
          - { Effect: Allow, Principal: "*", Action: [sqs:SendMessage, sqs:GetQueueAttributes], Resource: !Ref {{ each | logical }}QueueArn }
          {% endfor %}
          {% if kind != "pipeline" %}
          - !If
            - SendsEvents
            - Sid: Events
              Effect: Allow
              Principal: "*"
              Action: [sqs:SendMessage, sqs:GetQueueAttributes]
              Resource: !Split [",", *event-queues]
            - !Ref AWS::NoValue
          {% endif %}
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
