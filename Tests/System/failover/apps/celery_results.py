import time

import celery
import celery.exceptions
import journal

app = celery.Celery("results", broker=journal.URL, backend=journal.URL)


@app.task
def echo(number: int) -> int:
    journal.work(number)
    time.sleep(journal.CALL_SECONDS)
    return number


def call(number: int) -> None:
    try:
        assert echo.delay(number).get(timeout=journal.HANG_SECONDS) == number
    except celery.exceptions.TimeoutError as error:
        raise TimeoutError from error


def producer() -> None:
    journal.produce(call)
