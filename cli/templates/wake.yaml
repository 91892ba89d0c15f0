{#- No destination can have these ids, or a queue of this name. #}
  {{ heading("Wake-ups: with Profile=on-demand, any message in this queue starts the relay") }}

  WakeUps:
    Type: AWS::SQS::Queue
    Condition: OnDemand
    Properties:
      QueueName: !Sub ${AWS::StackName}_wake
      SqsManagedSseEnabled: true
      MessageRetentionPeriod: 300 # by then a scheduled run has done its work
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, RelayTimeout] # the least that Lambda allows

  WakeUpMapping:
    Type: AWS::Lambda::EventSourceMapping
    Condition: OnDemand
    Properties:
      EventSourceArn: !GetAtt WakeUps.Arn
      FunctionName: !Ref RelayFunction
      BatchSize: 10
      ScalingConfig: { MaximumConcurrency: 2 } # the relay on duty, and one that tells it of further wake-ups

  WakePolicy: # attach it to your service. Each profile has it, since IAM deletes no policy that is attached
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: !Sub Wakes the relay of ${AWS::StackName}
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sqs:SendMessage
            Resource: !Sub arn:${AWS::Partition}:sqs:${AWS::Region}:${AWS::AccountId}:${AWS::StackName}_wake
