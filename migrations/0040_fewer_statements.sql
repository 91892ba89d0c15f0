-- A relay records until when it polls a destination.

alter table lane add column watched_until timestamptz;
