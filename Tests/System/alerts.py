"""Each rule of deploy/prometheus/alerts.yml, with what it is about: for `promtool test rules`."""
import json
import pathlib
from typing import NamedTuple


class Value(NamedTuple):
    """What a gauge shows while all is well, and while something is wrong."""

    well: float
    wrong: float


class Rise(NamedTuple):
    """By how much a counter rises a minute, likewise."""

    well: float
    wrong: float


# Minutes: first all is well, then something is wrong, then all is well again.
WELL, WRONG, AFTER = 30, 120, 180

BUCKETS = "martlet_disk_sync_duration_seconds_bucket"
QUEUE = '{database="0", queue="celery"}'
CASES: dict[str, dict[str, Value | Rise]] = {
    "MartletServerDown": {'up{job="martlet", instance="a"}': Value(1, 0)},
    "MartletNotReady": {"martlet_ready": Value(1, 0)},
    "MartletProxyNotReady": {"martlet_proxy_ready": Value(1, 0)},
    "MartletServerUnheard": {'martlet_peers{state="dead"}': Value(0, 1)},
    "MartletNoLeader": {"martlet_refusals_total": Rise(0, 1)},
    # The server hands its work over and refuses nothing: only the state tells.
    "MartletDiskFull": {"martlet_disk_full": Value(0, 1), "martlet_disk_refusals_total": Rise(0, 0)},
    "MartletDiskFills": {"martlet_disk_free_bytes": Value(50, 10), "martlet_disk_size_bytes": Value(100, 100)},
    "MartletDiskHangs": {"martlet_disk_hung": Value(0, 1), "martlet_hung_disks_total": Rise(0, 0)},
    # Nobody writes after the limit was lowered below what is used.
    "MartletMemoryFull": {"martlet_used_memory_bytes": Value(80, 80), "martlet_max_memory_bytes": Value(0, 70),
                          "martlet_memory_refusals_total": Rise(0, 0)},
    "MartletMemoryFills": {"martlet_used_memory_bytes": Value(80, 95), "martlet_max_memory_bytes": Value(100, 100)},
    "MartletQueueGrows": {f"martlet_backlog_length{QUEUE}": Rise(0, 100), "martlet_obtainable_memory_bytes": Value(40, 0),
                          "martlet_max_memory_bytes": Value(100, 100)},
    "MartletQueueFull": {f"martlet_backlog_length{QUEUE}": Value(500, 900), "martlet_memory_refusals_total": Rise(0, 1)},
    "MartletQueueQuotaFull": {f"martlet_backlog_quota_free_bytes{QUEUE}": Value(40, 1),
                              f"martlet_backlog_quota_bytes{QUEUE}": Value(100, 100)},
    # A few writes wait in each burst.
    "MartletWritesWaitForMemory": {"martlet_memory_waits_total": Rise(5, 600)},
    "MartletSlowDisk": {f'{BUCKETS}{{le="0.065"}}': Rise(100, 0), f'{BUCKETS}{{le="1"}}': Rise(100, 100),
                        f'{BUCKETS}{{le="+Inf"}}': Rise(100, 100)},
    "MartletReplicaBehind": {'martlet_replication_lag_entries{node="b"}': Value(9, 20_000)},
    "MartletReplicaHalted": {'martlet_groups{state="halted"}': Value(0, 1)},
    "MartletReplicasDiffer": {"martlet_state_differences_total": Rise(0, 1)},
    "MartletLeadersChange": {"martlet_elections_won_total": Rise(0, 20)},
    "MartletClockSkew": {"martlet_clock_skew_seconds": Value(1, 3600)},
    "MartletCertificateExpires": {"martlet_tls_certificate_days": Value(60, 13)},
    # An isolated node doesn't hear of new backups.
    "MartletBackupOverdue": {'martlet_last_backup_age_seconds{instance="a"}': Value(86_400, 100_000),
                             'martlet_last_backup_age_seconds{instance="b"}': Value(200_000, 200_000)},
    # A window is also short while it grows for the first time.
    "MartletRecoveryWindowShrunk": {"martlet_recovery_window_seconds": Value(13, 13), "martlet_recovery_window_shrunk": Value(0, 1)},
    "MartletClientsAtLimit": {"martlet_clients": Value(9, 95), "martlet_max_clients": Value(100, 100)},
    "MartletDescriptorsRunOut": {'process_open_fds{job="martlet"}': Value(9, 95),
                                 'process_max_fds{job="martlet"}': Value(100, 100)},
}
# A cache is full all the time. It raises these alerts only while too little of it can be evicted.
FULL_CACHE: dict[str, Value | Rise] = {
    "martlet_used_memory_bytes": Value(101, 101), "martlet_max_memory_bytes": Value(100, 100),
    "martlet_obtainable_memory_bytes": Value(60, 0)}
CACHE_CASES = [("MartletMemoryFull", FULL_CACHE), ("MartletMemoryFills", FULL_CACHE)]


def samples(series: Value | Rise) -> str:
    """A value a minute, as promtool writes it."""
    if isinstance(series, Value):
        return f"{series.well}+0x{WELL - 1} {series.wrong}+0x{WRONG - 1} {series.well}+0x{AFTER - 1}"
    parts: list[str] = []
    total = 0.0
    for rise, minutes in ((series.well, WELL), (series.wrong, WRONG), (series.well, AFTER)):
        parts.append(f"{total}+{rise}x{minutes - 1}")
        total += rise * minutes
    return " ".join(parts)


def write_tests(rules: pathlib.Path, path: pathlib.Path) -> None:
    """Writes what `promtool test rules` reads: each alert fires, lasts as long as its cause, and ends."""
    tests = []
    for name, series in [*CASES.items(), *CACHE_CASES]:
        firing = f'count(ALERTS{{alertname="{name}", alertstate="firing"}}) or vector(0)'
        moments = ((WELL - 1, 0), (WELL + 30, 1), (WELL + WRONG - 1, 1), (WELL + WRONG + AFTER - 1, 0))
        tests.append({
            "interval": "1m",
            "input_series": [{"series": one, "values": samples(values)} for one, values in series.items()],
            "promql_expr_test": [
                {"expr": firing, "eval_time": f"{minute}m", "exp_samples": [{"labels": "{}", "value": count}]}
                for minute, count in moments],
        })
    # JSON is YAML.
    path.write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "1m", "tests": tests}))
