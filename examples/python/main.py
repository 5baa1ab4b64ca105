"""Sends three orders and receives them, with Apache's SDK for Python."""
import os

from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer

configuration = ClientConfiguration(os.environ.get("ENDPOINTS", "127.0.0.1:8081"), Credentials())
orders = ["tea", "coffee", "cocoa"]

producer = Producer(configuration, ("Orders",))
producer.startup()
for order in orders:
    message = Message()
    message.topic = "Orders"
    message.body = order.encode()
    producer.send(message)
producer.shutdown()

consumer = SimpleConsumer(configuration, "billing", {"Orders": FilterExpression("*")})
consumer.startup()
billed = 0
while billed < len(orders):
    # A message that is not acknowledged within 30 s is delivered again.
    for message in consumer.receive(max_message_num=16, invisible_duration=30) or []:
        print("billed", message.body.decode())
        consumer.ack(message)
        billed += 1
consumer.shutdown()
