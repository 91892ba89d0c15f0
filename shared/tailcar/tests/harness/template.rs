//! The check that compares a template with the job types in the code.

use tailcar::JobType;
use testkit::template::assert_job_types;

const MAIL: JobType = JobType::new("mail");
const TEMPLATE: &str = r#"
      QueueName: !Sub ${AWS::StackName}-mail
      RedrivePolicy: { deadLetterTargetArn: !GetAtt Dead.Arn, maxReceiveCount: 62 }
      QueueName: !Sub ${AWS::StackName}-mail-dead-letter
          QUEUE_URLS: !Sub '{"mail": "${MailQueue}"}'
          QUEUE_URLS: !Sub >-
            {"mail": "${MailDeadLetterQueue}"}
    "#;

#[test]
fn template_of_the_declared_job_types_passes() {
    assert_job_types(TEMPLATE, &[JobType::new("reminder").destination("mail")]);
}

#[test]
#[should_panic(expected = "queues of the template")]
fn destination_without_a_queue_is_found() {
    assert_job_types(TEMPLATE, &[MAIL, JobType::new("fax")]);
}

#[test]
#[should_panic(expected = "two job types have the same destination")]
fn destination_of_two_job_types_is_found() {
    assert_job_types(TEMPLATE, &[MAIL, JobType::new("reminder").destination("mail")]);
}

#[test]
#[should_panic(expected = "a QUEUE_URLS of the template")]
fn destination_that_one_mapping_leaves_out_is_found() {
    assert_job_types(&TEMPLATE.replacen("\"mail\"", "\"fax\"", 1), &[MAIL]);
}

#[test]
#[should_panic(expected = "mail jobs are tried 60 times, maxReceiveCount is 62")]
fn queue_that_gives_up_before_its_jobs_do_is_found() {
    assert_job_types(TEMPLATE, &[MAIL.max_attempts(60)]);
}
