{% from "function.yaml" import function %}
  {{ heading("People: signed requests only; attach Read to those who may look, Operate to those who may act") }}

{% for name, description in [("api", "Serves the pages and their JSON"), ("operator", "Redrives and dismisses jobs for a person")] %}
{% call(part) function(name, description, name, reads_config=name == "api") %}
{% if part == "environment" %}
          TAILCAR_DELETE_AND_COPY: *delete-and-copy
{% endif %}
{% if part == "environment" and name == "operator" %}
          TAILCAR_CALLERS: !If [HasFunctionUrls, verified, unverified] # only a URL tells the function who signed
{% endif %}
{% endcall %}

  {{ name | logical }}FunctionUrl:
    Type: AWS::Lambda::Url
    Condition: HasFunctionUrls
    Properties: { TargetFunctionArn: !Ref {{ name | logical }}Function, AuthType: AWS_IAM }

{% endfor %}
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
