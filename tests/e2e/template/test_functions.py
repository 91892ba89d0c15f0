"""Functions: their environment, schedules and logs. Running them shows whether the environment is complete."""

import re
import unittest

from .translated import IAM, SECRET, environments, every_way, market_only, named, properties, whole

DATABASE_VARIABLES = {"DATABASE_URL", "DATABASE_SECRET_ARN", "DATABASE_IAM_USER"}


class Environment(unittest.TestCase):
    def test_every_function_gets_one_way_to_the_database_and_no_password(self):
        for way, name, function in every_way("AWS::Lambda::Function"):
            with self.subTest(f"{name}, {way}"):
                told = function["Environment"]["Variables"]
                self.assertEqual(len(DATABASE_VARIABLES & told.keys()), 1)
                self.assertNotIn("DATABASE_URL", told)
                self.assertNotIn("DATABASE_TLS", told)  # certificates are verified unless told otherwise

    def test_with_iam_each_function_has_its_own_user_and_only_the_migrator_a_secret(self):
        told = environments(**IAM)
        migrator = told.pop("MigratorFunction")
        self.assertEqual((migrator["DATABASE_SECRET_ARN"], migrator["DATABASE_LOGINS"]), (IAM["DatabaseSecretArn"], "iam"))
        for name, variables in told.items():
            with self.subTest(name):
                is_consumer = name.endswith(("ConsumerFunction", "StepsFunction", "ReceiverFunction"))
                work = "Consumer" if is_consumer else name.removesuffix("Function")
                words = re.sub(r"(?<!^)(?=[A-Z])", "_", work).lower()
                self.assertEqual(variables["DATABASE_IAM_USER"], f"tailcar_{words}_login")
                self.assertEqual((variables["DATABASE_HOST"], variables["DATABASE_PORT"]), ("host", "5432"))

    def test_only_the_migrator_bypasses_the_pooler(self):
        for way in (SECRET, IAM):
            for name, told in environments(**{**way, "DatabaseHost": "database:6432", "PoolerHost": "pooler"}).items():
                with self.subTest(name):
                    wanted = ("none", "database") if name == "MigratorFunction" else ("transaction", "pooler")
                    self.assertEqual((told["DATABASE_POOLER"], told["DATABASE_HOST"], told["DATABASE_PORT"]), (*wanted, "6432"))

    def test_without_a_host_parameter_the_secret_decides(self):
        for name, told in environments(**SECRET).items():
            with self.subTest(name):
                self.assertFalse({"DATABASE_HOST", "DATABASE_PORT"} & told.keys())

    def test_environment_fits_into_four_kilobytes(self):
        for way, name, function in every_way("AWS::Lambda::Function"):
            with self.subTest(f"{name}, {way}"):
                # The longest reference is a queue URL, with at most 150 characters.
                told = re.sub(r"\b\w+(Queue|Bucket|Topic)\b", "-" * 150, str(function["Environment"]["Variables"]))
                self.assertLess(len(told), 4096)


class Runs(unittest.TestCase):
    def test_failed_invocations_go_to_a_queue_and_those_of_each_minute_are_not_retried(self):
        for name, schedule in properties("AWS::Scheduler::Schedule").items():
            with self.subTest(name):
                self.assertEqual(schedule["Target"]["DeadLetterConfig"]["Arn"], "ScheduleDeadLetterQueue.Arn")
                retries = schedule["Target"]["RetryPolicy"]["MaximumRetryAttempts"]
                self.assertTrue(retries == 0 or schedule["ScheduleExpression"] != "rate(1 minute)")

    def test_lambda_retries_no_scheduled_run(self):
        repeated = {
            part["FunctionName"]: part["MaximumRetryAttempts"] for part in properties("AWS::Lambda::EventInvokeConfig").values()
        }
        scheduled = [named(part["Target"]["Arn"]) for part in properties("AWS::Scheduler::Schedule").values()]
        self.assertEqual({name: repeated[name] for name in scheduled}, dict.fromkeys(scheduled, 0))

    def test_only_what_is_invoked_asynchronously_is_configured_for_it(self):
        configured = [part["FunctionName"] for part in properties("AWS::Lambda::EventInvokeConfig").values()]
        scheduled = [named(part["Target"]["Arn"]) for part in properties("AWS::Scheduler::Schedule").values()]
        self.assertCountEqual(configured, [*scheduled, "MigratorFunction"])


class Schema(unittest.TestCase):
    def test_every_function_but_the_migrator_is_updated_after_the_schema(self):
        functions = {name: part for name, part in whole()["Resources"].items() if part["Type"] == "AWS::Lambda::Function"}
        early = [name for name, function in functions.items() if "Schema" not in str(function.get("DependsOn"))]
        self.assertEqual(early, ["MigratorFunction"])

    def test_migrator_runs_again_when_database_configuration_or_users_change(self):
        """CloudFormation compares only the resource's properties, not the function behind it."""
        changes = [
            (SECRET, {"DatabaseSecretArn": SECRET["DatabaseSecretArn"].replace("tailcar", "another")}),
            (SECRET, {**SECRET, "FunctionSecretArn": SECRET["DatabaseSecretArn"].replace("tailcar", "functions")}),
            (SECRET, {**SECRET, "DatabaseName": "another"}),
            (IAM, {**IAM, "DatabaseHost": "another"}),
            (IAM, {**IAM, "DatabaseHost": "host:5433"}),
            ({**IAM, "DatabaseResourceId": ""}, IAM),
        ]
        if "ConfigUri" in whole()["Parameters"]:
            changes.append((SECRET, {**SECRET, "ConfigUri": "s3://bucket/key"}))
        for before, after in changes:
            with self.subTest(after):
                self.assertNotEqual(*(properties("Custom::Schema", **each)["Schema"] for each in (before, after)))

    def test_function_that_cloudformation_calls_drops_a_request_before_cloudformation_gives_up(self):
        schema = properties("Custom::Schema")["Schema"]
        configured = properties("AWS::Lambda::EventInvokeConfig").values()
        ages = {(part["FunctionName"], part["Qualifier"]): part["MaximumEventAgeInSeconds"] for part in configured}
        self.assertLess(ages[named(schema["ServiceToken"]), "$LATEST"], schema["ServiceTimeout"])

    def test_migrator_finds_the_database_s_name_in_the_request(self):
        self.assertEqual(properties("Custom::Schema", DatabaseName="shop")["Schema"]["Database"][2], "shop")

    def test_migrator_times_out_before_cloudformation_does(self):
        timeout = properties("AWS::Lambda::Function", Profile="standard")["MigratorFunction"]["Timeout"]
        self.assertLess(timeout, properties("Custom::Schema")["Schema"]["ServiceTimeout"])


class Settings(unittest.TestCase):
    def test_no_log_level_suppresses_the_metrics(self):
        """Lambda treats a line without a level as INFO and drops lines below the function's level."""
        levels = {part["LoggingConfig"]["ApplicationLogLevel"] for part in properties("AWS::Lambda::Function").values()}
        self.assertLessEqual(levels, {"DEBUG", "INFO"})

    def test_every_function_has_its_own_log_which_is_kept_for_30_days(self):
        logs = properties("AWS::Logs::LogGroup")
        for name, function in properties("AWS::Lambda::Function").items():
            with self.subTest(name):
                log = logs[function["LoggingConfig"]["LogGroup"]]
                self.assertEqual(log["LogGroupName"], f"/aws/lambda/{function['FunctionName']}")
                self.assertEqual(int(log["RetentionInDays"]), 30)

    @market_only
    def test_guided_deploy_has_at_most_seventeen_questions_and_only_the_alarms_address_has_no_default(self):
        """SAM demands an answer to every hidden parameter, so there is none."""
        declared = whole()["Parameters"]
        self.assertLessEqual(len(declared), 17)
        self.assertEqual([name for name, part in declared.items() if "Default" not in part], ["AlarmEmail"])
        self.assertEqual([name for name, part in declared.items() if part.get("NoEcho")], [])
