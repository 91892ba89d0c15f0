{% from "function.yaml" import function, queue_arns, queue_urls, schedule %}
  {{ heading("Relay: the only sender; sends first and marks after, each destination on its own") }}

{% call(part) function("relay", "Sends outbox events to their queues", "relay", "RelayTimeout") %}
{% if part == "properties" %}
      # >>> properties of the relay
      MemorySize: {{ 128 if kind == "pipeline" and not event_queues else 256 }} # it runs all the time, so memory is most of its cost
      # <<<
{% elif part == "environment" %}
          RELAY_LINGER_SECONDS: {{ "!Ref RelayLingerSeconds" if kind == "binaries" else "!FindInMap [Times, !Ref Profile, RelayLinger]" }}
          QUEUE_URLS: {{ queue_urls("Queue") }}
          {% if kind != "pipeline" %}
          EVENT_QUEUE_ARNS: *event-queues
          {% elif event_queues %}
          EVENT_QUEUE_ARNS: !Sub "{% for each in event_queues %}{{ each ~ "=${" ~ each | logical ~ "QueueArn}" }}{{ "," if not loop.last }}{% endfor %}"
          {% endif %}
{% elif part == "events" %}
{{ schedule("relay", "1 minute", "!Ref RelayScheduleState" if kind == "binaries" else "!FindInMap [Times, !Ref Profile, Schedule]") }}
{% else %}
              {% if destinations %}
              - Effect: Allow
                Action: [sqs:SendMessage, sqs:GetQueueAttributes] # the latter for a queue's longest message
                Resource: {{ queue_arns("Queue") }}
              {% endif %}
              {% for each in event_queues %}
              - { Effect: Allow, Action: [sqs:SendMessage, sqs:GetQueueAttributes], Resource: !Ref {{ each | logical }}QueueArn }
              {% endfor %}
              {% if kind != "pipeline" %}
              - !If
                - SendsEvents
                - Effect: Allow
                  Action: [sqs:SendMessage, sqs:GetQueueAttributes]
                  Resource: !Split [",", *event-queues]
                - !Ref AWS::NoValue
              {% else %}
              - !If
                - OnDemand
                - Effect: Allow
                  Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                  Resource: !GetAtt WakeUps.Arn
                - !Ref AWS::NoValue
              {% endif %}
              # >>> permissions of the relay
              # <<<
{% endif %}
{% endcall %}
