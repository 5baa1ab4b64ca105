"""Drives Apache's SDK for Python by JSON lines; see helpers/sdks.ts."""
import json
import os
import sys
import threading

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer,
                      LiteSimpleConsumer, Message, MessageListener, Producer, PushConsumer, SimpleConsumer,
                      TransactionChecker, TransactionResolution)
from rocketmq.v5.util.misc import Misc

# The SDK would find its own address by pointing a socket at a public one.
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")

clients = {}
output = threading.Lock()


def emit(value):
    with output:
        print(json.dumps(value), flush=True)


def view(message):
    return {"id": message.message_id, "body": message.body.decode(), "tag": message.tag or "",
            "keys": list(message.keys), "properties": dict(message.properties), "attempt": message.delivery_attempt,
            **({"liteTopic": message.lite_topic} if message.lite_topic else {})}


class Commit(TransactionChecker):
    def check(self, message):
        return TransactionResolution.COMMIT


class Listener(MessageListener):
    def __init__(self, name):
        self.name = name

    def consume(self, message):
        emit({"name": self.name, "message": view(message)})
        return ConsumeResult.FAILURE if message.body == b"fail" else ConsumeResult.SUCCESS


def start(request):
    credentials = Credentials(request.get("accessKey", ""), request.get("secretKey", ""))
    configuration = ClientConfiguration(request["endpoints"], credentials)
    if request["op"] == "producer":
        client = Producer(configuration, (request["topic"],), Commit())
    elif request["op"] == "liteSimple":
        client = LiteSimpleConsumer(request["topic"], configuration, request["group"], await_duration=1)
    elif request["op"] == "litePush":
        client = LitePushConsumer(configuration, request["group"], request["topic"], Listener(request["name"]))
    else:
        subscription = {request["topic"]: FilterExpression(request["filter"])}
        if request["op"] == "simple":
            client = SimpleConsumer(configuration, request["group"], subscription, await_duration=1)
        else:
            client = PushConsumer(configuration, request["group"], Listener(request["name"]), subscription)
    client.startup()
    clients[request["name"]] = client


def send(producer, request):
    message = Message()
    message.topic, message.body = request["topic"], request["body"].encode()
    for field, attribute in [("tag", "tag"), ("messageGroup", "message_group"), ("priority", "priority"),
                             ("liteTopic", "lite_topic")]:
        if field in request:
            setattr(message, attribute, request[field])
    for key in request.get("keys", []):
        message.keys = key
    for key, value in request.get("properties", {}).items():
        message.add_property(key, value)
    if "deliverAtMs" in request:
        message.delivery_timestamp = request["deliverAtMs"] // 1000
    transaction = producer.begin_transaction() if "transaction" in request else None
    receipt = producer.send(message, transaction)
    if request.get("transaction") in ("commit", "rollback"):
        getattr(transaction, request["transaction"])()
    return {"id": receipt.message_id, "recallHandle": receipt.recall_handle}


def receive(consumer, request):
    messages = consumer.receive(32, 60) or []
    for message in messages:
        if request["ack"]:
            consumer.ack(message)
        else:
            consumer.change_invisible_duration(message, 1)
    return [view(message) for message in messages]


def recall(producer, request):
    producer.recall_message(request["topic"], request["handle"])


def respond(request):
    operations = {"send": send, "receive": receive, "recall": recall, "close": lambda client, _: client.shutdown(),
                  "subscribe": lambda client, request: client.subscribe_lite(request["liteTopic"]),
                  "unsubscribe": lambda client, request: client.unsubscribe_lite(request["liteTopic"])}
    try:
        operation = operations.get(request["op"])
        result = operation(clients[request["name"]], request) if operation else start(request)
        emit({"id": request["id"], "result": result})
    except Exception as error:
        emit({"id": request["id"], "error": f"{error!r} {error}"})


for line in sys.stdin:
    threading.Thread(target=respond, args=(json.loads(line),)).start()
os._exit(0)
