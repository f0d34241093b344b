"""The producer emits through Redis, and the worker's server passes that on to its WebSocket client."""
import aiohttp.web
import journal
import socketio


async def worker() -> None:
    app = aiohttp.web.Application()
    socketio.AsyncServer(client_manager=socketio.AsyncRedisManager(journal.URL)).attach(app)
    runner = aiohttp.web.AppRunner(app)
    await runner.setup()
    await aiohttp.web.TCPSite(runner, "127.0.0.1", 0).start()
    browser = socketio.AsyncClient()
    browser.on("number", journal.work)
    await browser.connect(f"http://127.0.0.1:{runner.addresses[0][1]}", transports=["websocket"], wait_timeout=journal.HANG_SECONDS)
    await browser.wait()


async def producer() -> None:
    manager = socketio.AsyncRedisManager(journal.URL, write_only=True)

    async def send(number: int) -> None:
        await manager.emit("number", number)

    await journal.wait_for_subscriber(send)
    await journal.produce_async(send)
