-- In 0.1, an explain job with the rule PREVIOUS_CLOSE stored a false dataset and rule, and the true ones in `actual`. Finished jobs
-- are converted too, or enqueuing one of them again would conflict.
update tailcar_outbox.job
   set payload = (payload - 'actual') || (payload -> 'actual')
 where job_type = 'explain' and payload ? 'actual';
