{% macro more(section) %}See Tailcar's manual: Respond to alarms, {{ section }}{% endmacro %}
{% macro silent(name, time) %}!Sub "The {{ name }} has not run successfully for {{ time }}. Look for the error in the log /aws/lambda/${AWS::StackName}-{{ name }}. If the log is empty, check the function's schedule. If it shows only timeouts, check the VPC endpoints. {{ more("Heartbeat") }}"{% endmacro %}
{% set remedy = "Run `tailcar dead --stack ${AWS::StackName} --region ${AWS::Region}`, or see http://127.0.0.1:4780/pipeline#dead (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Fix the cause and retry the jobs with `tailcar redrive`, or give up on them with `tailcar dismiss`. " ~ more("DeadJobs") %}
  {{ heading("Alarms: to one topic") }}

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
      AlarmDescription: !Sub "There are dead integration events, or dead jobs in a destination that has no consumer. {{ remedy }}"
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

  {% for each in destinations %}
  {{ each | logical }}DeadJobsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *dead-jobs
      AlarmDescription: !Sub "Destination {{ each }} has dead jobs. {{ remedy }}"
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Destination, Value: "{{ each }}" }]

  {% endfor %}
  DeadLetterAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties: &gauge
      <<: *dead-jobs
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }]
      AlarmDescription: !Sub "Messages are stuck in a dead-letter queue (DLQ). `tailcar quarantine --stack ${AWS::StackName} --region ${AWS::Region}` lists those that belong to no job: stop their sender, then purge the queue, which loses no job. For other messages, read the log /aws/lambda/${AWS::StackName}-dead-letter. {{ more("DeadLetter") }}"
      MetricName: DeadLetterDepth
      EvaluationPeriods: 5

  FailingAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "Most attempts in a destination are failing, or its consumer cannot start or is not finishing any jobs. `tailcar status --stack ${AWS::StackName} --region ${AWS::Region}` shows the cause. If a service is down, `tailcar pause` the destination so that its jobs keep their attempts. Otherwise read the consumer's log, and look at Lambda's errors and throttles on the stack's dashboard. {{ more("Failing") }}"
      MetricName: FailingDestinations
      # Fires at once, and stays on through the waits between retries.
      EvaluationPeriods: 15
      DatapointsToAlarm: 1

  OldestJobAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "A job has been unfinished for too long: http://127.0.0.1:4780/pipeline (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). `tailcar status --stack ${AWS::StackName} --region ${AWS::Region}` shows whether jobs are unsent, retrying, paused or backlogged, and what to do. {{ more("OldestJob") }}"
      MetricName: OldestUnfinishedJobAgeSeconds
      EvaluationPeriods: 2
      Threshold: *oldest-job-seconds

  RelayErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "The relay keeps failing, so jobs are not being sent. Its log, /aws/lambda/${AWS::StackName}-relay, usually shows that the database is unavailable, rejects the password or has no connections left. {{ more("RelayErrors") }}"
      MetricName: RelayErrors
      Statistic: Sum
      EvaluationPeriods: 5
      DatapointsToAlarm: 3
      TreatMissingData: notBreaching

  LanesBackingOffAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      <<: *gauge
      AlarmDescription: !Sub "A queue has been unreachable for ten minutes: http://127.0.0.1:4780/pipeline (tailcar open --stack ${AWS::StackName} --region ${AWS::Region}). Check that the queue exists, and that the relay's role is allowed to send to it and to use its KMS key. Sending resumes automatically. {{ more("LanesBackingOff") }}"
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
        AlarmDescription: {{ silent("relay", "five minutes") }}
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
      AlarmDescription: {{ silent("reconciler", "five minutes") }}
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: reconciler }]
      WarmUpConfiguration: *warm-up

  MonitorHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: {{ silent("monitor", "five minutes") }}
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: monitor }]
      WarmUpConfiguration: *warm-up

  {% if artifacts %}
  SweeperHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: {{ silent("sweeper", "two hours") }}
      Dimensions: [{ Name: Stack, Value: !Ref AWS::StackName }, { Name: Function, Value: sweeper }]
      Period: 3600
      EvaluationPeriods: 2
      WarmUpConfiguration: { WarmUpPeriodDurationInMinutes: 150 }

  {% endif %}
  JanitorHeartbeatAlarm:
    Type: AWS::CloudWatch::Alarm
    Metadata: *warms-up
    Properties:
      <<: *heartbeat
      AlarmDescription: {{ silent("janitor", "two hours") }}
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
                {% if kind == "market" %}
                ["Tailcar", "WindowAgeSeconds", "Stack", "${AWS::StackName}", {"stat": "Maximum"}],
                {% endif %}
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
            {% for metric in ["Errors", "Throttles"] %}
            {"type": "metric", "x": {{ 12 * loop.index0 }}, "y": 12, "width": 12, "height": 6, "properties": {
              "title": "Lambda's {{ metric | lower }}", "region": "${AWS::Region}", "period": 60, "stat": "Sum", "metrics": [
                {% for each in destinations if destinations[each].for_workers is not defined %}
                {# A dashboard is free only up to 50 metrics. #}
                {% if loop.index <= 20 %}
                ["AWS/Lambda", "{{ metric }}", "FunctionName", "${AWS::StackName}-{{ each }}-consumer"],
                {% endif %}
                {% endfor %}
                ["AWS/Lambda", "{{ metric }}", "FunctionName", "${AWS::StackName}-relay"]]}},
            {% endfor %}
            {"type": "metric", "x": 12, "y": 6, "width": 12, "height": 6, "properties": {
              "title": "Latency, ms", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Tailcar", "CreatedToPublishedMilliseconds", "Stack", "${AWS::StackName}", {"stat": "p99"}],
                ["Tailcar", "ClaimToDoneMilliseconds", "Stack", "${AWS::StackName}", {"stat": "p99"}]]}}
          ]
        }
