"""python-socketio: a process emits through the Redis manager, and a server passes that on to its WebSocket client."""
import socket
import time

import aiohttp.web
import driver
import socketio

PORT_FILE = driver.FOLDER / "port"


def worker():
    options = {"retry": driver.ASYNC_RETRY, "socket_timeout": None}
    server = socketio.AsyncServer(client_manager=socketio.AsyncRedisManager(driver.URL, redis_options=options))
    app = aiohttp.web.Application()
    server.attach(app)
    listener = socket.create_server(("127.0.0.1", 0))
    PORT_FILE.write_text(f"{listener.getsockname()[1]}\n")
    aiohttp.web.run_app(app, sock=listener, shutdown_timeout=0.1)


def client():
    received = {}
    browser = socketio.AsyncClient(reconnection=False, handle_sigint=False, request_timeout=driver.SOCKET_TIMEOUT)
    browser.on("square", received.__setitem__)
    while not (PORT_FILE.exists() and PORT_FILE.read_text().endswith("\n")):
        time.sleep(0.1)
    address = f"http://127.0.0.1:{int(PORT_FILE.read_text())}"
    driver.call(browser.connect(address, transports=["websocket"], wait_timeout=driver.SOCKET_TIMEOUT))
    options = {"retry": driver.RETRY, "socket_timeout": driver.SOCKET_TIMEOUT}
    emitter = socketio.RedisManager(driver.URL, write_only=True, redis_options=options)

    def send(number):
        emitter.emit("square", (number, number * number))
        return number

    driver.wait_until_heard(lambda: send(-1), received)
    driver.drive(send, received.get)
