{% from "function.yaml" import function, queue_arns, queue_urls, schedule %}
{% if destinations %}
  {{ heading("Dead-letter: has jobs sent again whose message SQS gave up") }}

{% call(part) function("dead-letter", "Handles messages from the dead-letter queues", "dead_letter", "ConsumerTimeout") %}
{% if part == "environment" %}
          QUEUE_URLS: {{ queue_urls("DeadLetterQueue") }}
{% elif part == "events" %}
      Events:
        {% for each in destinations %}
        "{{ each | logical }}":
          Type: SQS
          Properties:
            Queue: !GetAtt {{ each | logical }}DeadLetterQueue.Arn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: 2 }
        {% endfor %}
{% elif part == "permissions" %}
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: {{ queue_arns("DeadLetterQueue") }}
{% endif %}
{% endcall %}

{% endif %}
  {{ heading("Reconciler: each minute, has lost messages sent again") }}

{% call(part) function("reconciler", "Has lost messages sent again", "reconciler") %}
{% if part == "environment" and own_times %}
          RECONCILER_DELAYS: '{ {%- for each in own_times %}"{{ each }}": {{ own_times[each].reconciler_delay }}{{ ", " if not loop.last }}{% endfor -%} }'
{% elif part == "events" %}
{{ schedule("reconciler", "1 minute") }}
{% endif %}
{% endcall %}

  {{ heading("Janitor: every five minutes, removes old rows") }}

{% call(part) function("janitor", "Removes finished jobs and sent events past their retention", "janitor", "SweepTimeout") %}
{% if part == "environment" %}
          QUEUE_RETENTION_SECONDS: !FindInMap [Retention, Seconds, Queue]
          DEAD_LETTER_RETENTION_SECONDS: !FindInMap [Retention, Seconds, DeadLetterQueue]
          # >>> retention
          RETENTION_DAYS: {{ "!Ref RetentionDays" if kind == "binaries" else 35 }} # longer than a message can spend in a queue and its dead-letter queue
          # <<<
{% elif part == "events" %}
{{ schedule("janitor", "5 minutes") }}
{% endif %}
{% endcall %}

  {{ heading("Monitor: each minute, emits the gauges that the alarms watch") }}

{% call(part) function("monitor", "Emits the gauges that the alarms watch", "monitor", reads_config=true) %}
{% if part == "environment" %}
          DEAD_LETTER_QUEUE_URLS: {{ queue_urls("DeadLetterQueue") }}
{% elif part == "events" %}
{{ schedule("monitor", "1 minute") }}
{% elif part == "permissions" and destinations %}
              - Effect: Allow
                Action: sqs:GetQueueAttributes
                Resource: {{ queue_arns("DeadLetterQueue") }}
{% endif %}
{% endcall %}

  ScheduleDeadLetterQueue: # scheduled invocations that could not be delivered
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Join ["-", [!Ref AWS::StackName, schedule-dead-letter]]
      SqsManagedSseEnabled: true
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]
