"""The pipeline that `manage.py tailcar` runs unless it is given another."""

from ._project import pipeline_of_tasks

pipeline = pipeline_of_tasks()
