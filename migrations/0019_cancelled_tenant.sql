-- A cancelled job keeps its tenant for a redrive.

alter table job add column kept_ordering_key text collate "C";
