  {{ heading("Permissions that depend on a parameter; each role has those it needs") }}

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
