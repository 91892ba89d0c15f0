"""Handlers that get a session of SQLAlchemy."""

import sqlalchemy.orm
import tailcar
from tailcar.sqlalchemy import SQLAlchemy

from . import Driver


class Base(sqlalchemy.orm.DeclarativeBase):
    pass


class Effect(Base):
    __tablename__ = "effect"
    id: sqlalchemy.orm.Mapped[int] = sqlalchemy.orm.mapped_column(primary_key=True)
    job_id: sqlalchemy.orm.Mapped[str]


DRIVER = Driver(
    lambda: tailcar.Pipeline(SQLAlchemy()),
    lambda job, db: db.add(Effect(job_id=job.id)),
    lambda db, sql: (db.flush(), db.execute(sqlalchemy.text(sql))),
    lambda db: db.connection().connection.cursor(),
)
