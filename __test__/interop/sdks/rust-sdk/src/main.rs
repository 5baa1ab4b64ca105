//! Drives Apache's SDK for Rust by JSON lines; see helpers/sdks.ts. Its release has no push consumer.

use std::collections::HashMap;
use std::error::Error;

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::{Producer, SimpleConsumer};
use serde_json::{Value, json};

#[derive(Default)]
struct Clients {
    producers: HashMap<String, Producer>,
    consumers: HashMap<String, SimpleConsumer>,
}

impl Clients {
    async fn run(&mut self, request: &Value) -> Result<Value, Box<dyn Error>> {
        let text = |field: &str| request[field].as_str().unwrap_or_default();
        let (name, topic, mut connection) = (text("name"), text("topic"), ClientOption::default());
        connection.set_access_url(text("endpoints"));
        match text("op") {
            "producer" => {
                let mut options = ProducerOption::default();
                options.set_topics(vec![topic]);
                let mut producer = Producer::new(options, connection)?;
                producer.start().await?;
                self.producers.insert(name.to_owned(), producer);
            }
            "simple" => {
                let mut options = SimpleConsumerOption::default();
                options.set_topics(vec![topic]);
                options.set_consumer_group(text("group"));
                let mut consumer = SimpleConsumer::new(options, connection)?;
                consumer.start().await?;
                self.consumers.insert(name.to_owned(), consumer);
            }
            "send" => {
                let message = MessageBuilder::builder().set_topic(topic).set_body(text("body").into()).build()?;
                return Ok(json!({ "id": self.producers[name].send(message).await?.message_id() }));
            }
            "receive" => {
                let (consumer, mut received) = (&self.consumers[name], Vec::new());
                for message in consumer.receive(topic, &FilterExpression::new(FilterType::Tag, "*")).await? {
                    consumer.ack(&message).await?;
                    received
                        .push(json!({ "id": message.message_id(), "body": String::from_utf8_lossy(message.body()) }));
                }
                return Ok(received.into());
            }
            op => return Err(format!("no such op: {op}").into()),
        }
        Ok(Value::Null)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut clients = Clients::default();
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        match clients.run(&request).await {
            Ok(result) => println!("{}", json!({ "id": request["id"], "result": result })),
            Err(error) => println!("{}", json!({ "id": request["id"], "error": error.to_string() })),
        }
    }
    Ok(())
}
