"""Tests of the orders example as users deploy it: a `Pipeline` with the template of `tailcar init`, under AWS's conditions."""
