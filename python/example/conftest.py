import pytest
from shop.jobs import pipeline
from tailcar import testing


@pytest.fixture(scope="session")
def django_db_setup(django_db_setup, django_db_blocker):
    """Django's test database has only what its migrations create."""
    with django_db_blocker.unblock():
        testing.install(pipeline)
