"""All cases. Flask-Session, python-socketio and the lock have no call that handles more than one item."""
from . import bullmq_cases as bullmq
from . import command_cases as commands
from . import django_cases as django
from . import php_cases as php
from . import queue_cases as queues

# Calls that take longer than one turn of the event loop, with their item counts.
LONG_CALLS = [
    (php.laravel_due_jobs, 25_000),
    (php.laravel_due_jobs, 50_000),
    (php.laravel_large_job, 21_500),
    (php.symfony_invalidate_tag, 8_000),
    (php.symfony_invalidate_tag, 25_000),
    (bullmq.bullmq_drain, 5_000),
    (queues.rq_empty, 20_000),
    (commands.zunionstore, 6_000),
]

# Calls that handle all items at once, or in batches.
BULK_CALLS = [
    php.laravel_bulk, php.laravel_clear, php.symfony_invalidate_tag, php.symfony_delete_items, php.symfony_clear,
    bullmq.bullmq_add_bulk, bullmq.bullmq_drain, bullmq.bullmq_drain_delayed, bullmq.bullmq_obliterate, bullmq.bullmq_get_jobs,
    bullmq.bullmq_clean_failed, bullmq.bullmq_clean_waiting, bullmq.bullmq_retry_jobs, bullmq.bullmq_promote_jobs,
    queues.rq_enqueue_many, queues.rq_fetch_many, queues.rq_empty, queues.rq_clean_registries,
    queues.celery_purge, queues.celery_get_many, queues.celery_chord,
    queues.dramatiq_flush_all, queues.dramatiq_dead_worker, queues.dramatiq_requeue, queues.dramatiq_dead_letters,
    queues.huey_due_tasks, queues.huey_list_and_flush, queues.huey_list_and_flush_expiring,
    queues.sidekiq_push_bulk, queues.sidekiq_clear, queues.sidekiq_scan, queues.taskiq_backlog,
    django.django_set_many, django.django_get_and_delete_many, django.django_clear,
    django.channels_group_send, django.channels_flush, commands.keys_by_pattern,
]

# Loops in the client, which send small requests however many items there are.
CLIENT_LOOPS = [
    queues.rq_due_jobs, queues.sidekiq_retry_all, queues.sidekiq_kill_all, queues.sidekiq_due_jobs,
    queues.arq_queued_jobs, queues.arq_all_job_results,
]

# Each job costs an LREM that searches the list, on Redis too.
QUADRATIC_CALLS = [bullmq.bullmq_stalled_jobs]
