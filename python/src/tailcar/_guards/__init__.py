"""The safeguards that fail an attempt which would lose or repeat rows. Enqueuing needs them too, so they know nothing of handlers.

`owner` tells for which attempt the calling code works. `strays` refuses writes outside the job's transaction, and `unsaved` notices
when a SQLAlchemy session is closed with changes.
"""
