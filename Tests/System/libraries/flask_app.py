"""Flask-Session: each visitor stores a number in a session, and comes back for it."""
import driver
import flask
import redis
from flask_session import Session

app = flask.Flask("sessions")
app.config.update(
    TESTING=True, SESSION_TYPE="redis",
    SESSION_REDIS=redis.Redis.from_url(driver.URL, retry=driver.RETRY, socket_timeout=driver.SOCKET_TIMEOUT))
Session(app)


@app.post("/<int:number>")
def store(number):
    flask.session["square"] = number * number
    return ""


@app.get("/")
def load():
    return {"square": flask.session["square"]}


def send(number):
    visitor = app.test_client()
    visitor.post(f"/{number}")
    return visitor


def client():
    driver.drive(send, lambda visitor: visitor.get("/").json["square"])
