import journal
from docket import Docket, Worker


async def worker() -> None:
    async with Docket(url=journal.URL) as docket:
        docket.register(journal.echo)
        async with Worker(docket) as running:
            await running.run_forever()


async def producer() -> None:
    async def call(number: int) -> None:
        execution = await docket.add(journal.echo)(number)
        assert await execution.get_result() == number

    async with Docket(url=journal.URL) as docket:
        await journal.produce_async(call)
