{% from "function.yaml" import function, received_arns %}
  {{ heading("Receiver: stores the messages of other services' queues as jobs") }}

{% call(part) function("receiver", "Stores received messages as jobs", "consumer") %}
{% if part == "properties" %}
      Timeout: 30 # Lambda refuses a queue with a shorter visibility timeout, and this is the default of SQS
{% elif part == "environment" %}
          FUNCTION_TIMEOUT_SECONDS: 30
          RECEIVED_QUEUE_ARNS: {{ received_arns() }}
{% elif part == "events" %}
      Events:
        {% for each in received_queues %}
        "{{ each | logical }}":
          Type: SQS
          Properties:
            Queue: !Ref {{ each | logical }}QueueArn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
        {% endfor %}
{% else %}
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: [{% for each in received_queues %}!Ref {{ each | logical }}QueueArn{{ ", " if not loop.last }}{% endfor %}]
              # >>> permissions of the receiver
              # <<<
{% endif %}
{% endcall %}

  # This also covers a queue in another account, whose metrics the alarms below cannot see.
  ReceiverErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "The receiver keeps failing to store messages. They stay in SQS until the queue's retention period expires. Look for the error in the log /aws/lambda/${AWS::StackName}-receiver. See Tailcar's manual: Respond to alarms, Receiving"
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Sub "${AWS::StackName}-receiver" }]
      Statistic: Sum
      Period: 300 # a stuck message fails only once in each visibility timeout
      EvaluationPeriods: 3
      DatapointsToAlarm: 2
      TreatMissingData: notBreaching # an idle function reports nothing
  {% for each in received_queues %}
  {% set queue %}[{ Name: QueueName, Value: !Select [5, !Split [":", !Ref {{ each | logical }}QueueArn]] }]{% endset %}

  # SQS's metric of age leaves out a message that was received three times, so it cannot show a receiver that fails.
  {{ each | logical }}QueueStalledAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: !Sub "The queue {{ each }} has had messages for five minutes, and none has become a job. Look for the error in the log /aws/lambda/${AWS::StackName}-receiver. If the log is empty, check the function's throttles, its event source mapping, and the queue's policy and KMS key. See Tailcar's manual: Respond to alarms, Receiving"
      Metrics:
        # A minute without a deletion may have no data point.
        - { Id: stalled, Expression: "IF((FILL(deleted, 0) == 0) AND ((visible + hidden) > 0), 1, 0)" }
        {% for id, metric, statistic in [("deleted", "NumberOfMessagesDeleted", "Sum"), ("visible", "ApproximateNumberOfMessagesVisible", "Maximum"), ("hidden", "ApproximateNumberOfMessagesNotVisible", "Maximum")] %}
        - Id: {{ id }}
          ReturnData: false
          MetricStat:
            Period: 60
            Stat: {{ statistic }}
            Metric:
              Namespace: AWS/SQS
              MetricName: {{ metric }}
              Dimensions: {{ queue }}
        {% endfor %}
      EvaluationPeriods: 5
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching # an idle queue reports nothing
      AlarmActions: [!Ref AlarmTopic]
      OKActions: [!Ref AlarmTopic]

  {{ each | logical }}QueueAgeAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "Messages are waiting in the queue {{ each }} and are not being turned into jobs. Look for the error in the log /aws/lambda/${AWS::StackName}-receiver. If the log is empty, check the queue's policy and its KMS key. See Tailcar's manual: Respond to alarms, QueueAge"
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: {{ queue }}
      EvaluationPeriods: 2
      Threshold: *oldest-job-seconds
      TreatMissingData: notBreaching # an idle queue reports nothing
  {% endfor %}
