{% from "function.yaml" import function %}
{% set id = name | logical %}
{% set own = own_times[name] | default(none) %}
  {{ heading("Destination " ~ name) }}

  {{ id }}Queue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-{{ name }}
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, Queue]
      VisibilityTimeout: {{ own.visibility if own else "!FindInMap [Times, !Ref Profile, Visibility]" }}
      # Above max_attempts + 2: the message of a job that only waits does not reach the dead-letter queue.
      RedrivePolicy: { deadLetterTargetArn: !GetAtt {{ id }}DeadLetterQueue.Arn, maxReceiveCount: {{ destinations[name].max_receives }} }

  {{ id }}DeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: !Sub ${AWS::StackName}-{{ name }}-dead-letter
      SqsManagedSseEnabled: true
      MaximumMessageSize: 1048576
      MessageRetentionPeriod: !FindInMap [Retention, Seconds, DeadLetterQueue]
      VisibilityTimeout: !FindInMap [Times, !Ref Profile, Visibility]

{% if destinations[name].for_workers is defined %}
  {{ id }}WorkerPolicy: # attach it to the role of the workers that run these jobs
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Takes the jobs of {{ name }}
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility]
            Resource: !GetAtt {{ id }}Queue.Arn
          {% if artifacts %}
          - { Effect: Allow, Action: [s3:GetObject, s3:PutObject], Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }
          # Without it a missing object is reported as forbidden.
          - { Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt ArtifactBucket.Arn }
          {% endif %}
{% else %}
{% call(part) function(name ~ "-consumer", "Runs the jobs of " ~ name, "consumer", none if own else "ConsumerTimeout", reads_config=true) %}
{% if part == "properties" %}
      # >>> properties of {{ name }}
      # <<<
{% elif part == "environment" %}
          {% if own %}
          FUNCTION_TIMEOUT_SECONDS: {{ own.timeout }} # `tailcar init` derives these three from the Timeout above
          VISIBILITY_TIMEOUT_SECONDS: {{ own.visibility }}
          RECONCILER_DELAY_SECONDS: {{ own.reconciler_delay }}
          {% endif %}
          {% if python %}
          TAILCAR_APP: {{ python.app }}
          {% else %}
          QUEUE_URL: !Ref {{ id }}Queue
          {% endif %}
          {% if artifacts and kind == "pipeline" %}
          ARTIFACT_BUCKET: !Ref ArtifactBucket
          {% endif %}
          # >>> environment of {{ name }}
          # <<<
{% elif part == "events" %}
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt {{ id }}Queue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
            # Above 10, add `MaximumBatchingWindowInSeconds: 1`; a lone job may then wait 20 s. `tailcar init` checks both.
            # >>> batches of {{ name }}
            BatchSize: 10
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
            # <<<
{% else %}
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility, sqs:GetQueueAttributes]
                Resource: !GetAtt {{ id }}Queue.Arn
              {% if artifacts and kind == "pipeline" %}
              - { Effect: Allow, Action: [s3:GetObject, s3:PutObject], Resource: !Sub "${ArtifactBucket.Arn}/artifacts/*" }
              # Without it a missing object is reported as forbidden.
              - { Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt ArtifactBucket.Arn }
              {% endif %}
              # >>> permissions of {{ name }}
              # <<<
{% endif %}
{% endcall %}
{% endif %}
