// Drives Apache's SDK for Go by JSON lines; see helpers/sdks.ts.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

type request struct {
	ID                                        int
	Op, Name, Endpoints, AccessKey, SecretKey string
	Topic, Group, Filter, Handle, LiteTopic   string
	Ack                                       bool
	Body, Tag, MessageGroup, Transaction      string
	Keys                                      []string
	Properties                                map[string]string
	DeliverAtMs                               int64
	Priority                                  *int32
}

type object = map[string]any

type client interface {
	Start() error
	GracefulStop() error
}

var (
	clients sync.Map
	output  sync.Mutex
)

func emit(value object) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(value); err != nil {
		log.Fatal(err)
	}
}

func view(message *rmq.MessageView) object {
	tag := ""
	if message.GetTag() != nil {
		tag = *message.GetTag()
	}
	seen := object{
		"id": message.GetMessageId(), "body": string(message.GetBody()), "tag": tag, "keys": message.GetKeys(),
		"properties": message.GetProperties(), "attempt": message.GetDeliveryAttempt(),
	}
	if message.GetLiteTopic() != "" {
		seen["liteTopic"] = message.GetLiteTopic()
	}
	return seen
}

func create(r request) (client, error) {
	config := &rmq.Config{
		Endpoint:      r.Endpoints,
		ConsumerGroup: r.Group,
		Credentials:   &credentials.SessionCredentials{AccessKey: r.AccessKey, AccessSecret: r.SecretKey},
	}
	if r.Op == "producer" {
		commit := func(*rmq.MessageView) rmq.TransactionResolution { return rmq.COMMIT }
		return rmq.NewProducer(config, rmq.WithTopics(r.Topic), rmq.WithTransactionChecker(&rmq.TransactionChecker{Check: commit}))
	}
	subscriptions := map[string]*rmq.FilterExpression{r.Topic: rmq.NewFilterExpression(r.Filter)}
	if r.Op == "simple" {
		return rmq.NewSimpleConsumer(config, rmq.WithSimpleSubscriptionExpressions(subscriptions), rmq.WithSimpleAwaitDuration(time.Second))
	}
	var hasSuspended atomic.Bool
	consume := func(message *rmq.MessageView) rmq.ConsumerResult {
		emit(object{"name": r.Name, "message": view(message)})
		if string(message.GetBody()) == "suspend" && !hasSuspended.Swap(true) {
			return rmq.NewConsumerResultSuspend(time.Second)
		}
		if string(message.GetBody()) == "fail" {
			return rmq.FAILURE
		}
		return rmq.SUCCESS
	}
	listener := &rmq.FuncMessageListener{Consume: consume}
	if r.Op == "litePush" {
		return rmq.NewLitePushConsumer(config, rmq.NewLitePushConsumerConfig(r.Topic, time.Minute), rmq.WithPushMessageListener(listener))
	}
	return rmq.NewPushConsumer(config, rmq.WithPushSubscriptionExpressions(subscriptions), rmq.WithPushMessageListener(listener))
}

func messageOf(r request) (*rmq.Message, error) {
	message := &rmq.Message{Topic: r.Topic, Body: []byte(r.Body)}
	message.SetKeys(r.Keys...)
	for name, value := range r.Properties {
		message.AddProperty(name, value)
	}
	if r.Tag != "" {
		message.SetTag(r.Tag)
	}
	if r.MessageGroup != "" {
		message.SetMessageGroup(r.MessageGroup)
	}
	if r.LiteTopic != "" {
		message.SetLiteTopic(r.LiteTopic)
	}
	if r.DeliverAtMs != 0 {
		message.SetDelayTimestamp(time.UnixMilli(r.DeliverAtMs))
	}
	if r.Priority != nil {
		return message, message.SetPriority(*r.Priority)
	}
	return message, nil
}

func send(producer rmq.Producer, r request) (any, error) {
	message, err := messageOf(r)
	if err != nil {
		return nil, err
	}
	var receipts []*rmq.SendReceipt
	transaction := producer.BeginTransaction()
	if r.Transaction == "" {
		receipts, err = producer.Send(context.Background(), message)
	} else {
		receipts, err = producer.SendWithTransaction(context.Background(), message, transaction)
	}
	if err != nil {
		return nil, err
	}
	switch r.Transaction {
	case "commit":
		err = transaction.Commit()
	case "rollback":
		err = transaction.RollBack()
	}
	return object{"id": receipts[0].MessageID, "recallHandle": receipts[0].RecallHandle}, err
}

func receive(consumer rmq.SimpleConsumer, r request) (any, error) {
	views := []object{}
	messages, err := consumer.Receive(context.Background(), 32, time.Minute)
	// Unlike the other SDKs, this one returns an error when there is no message.
	if status, ok := rmq.AsErrRpcStatus(err); ok && status.GetCode() == int32(v2.Code_MESSAGE_NOT_FOUND) {
		return views, nil
	}
	if err != nil {
		return nil, err
	}
	for _, message := range messages {
		if r.Ack {
			err = consumer.Ack(context.Background(), message)
		} else {
			err = consumer.ChangeInvisibleDuration(message, time.Second)
		}
		if err != nil {
			return nil, err
		}
		views = append(views, view(message))
	}
	return views, nil
}

func run(r request) (any, error) {
	known, _ := clients.Load(r.Name)
	switch r.Op {
	case "send":
		return send(known.(rmq.Producer), r)
	case "receive":
		return receive(known.(rmq.SimpleConsumer), r)
	case "recall":
		return known.(rmq.Producer).Recall(context.Background(), r.Topic, r.Handle)
	case "subscribe":
		return nil, known.(rmq.LitePushConsumer).SubscribeLite(r.LiteTopic)
	case "unsubscribe":
		return nil, known.(rmq.LitePushConsumer).UnSubscribeLite(r.LiteTopic)
	case "close":
		return nil, known.(client).GracefulStop()
	}
	created, err := create(r)
	if err != nil {
		return nil, err
	}
	clients.Store(r.Name, created)
	return nil, created.Start()
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var r request
		if err := input.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		go func() {
			if result, err := run(r); err != nil {
				emit(object{"id": r.ID, "error": err.Error()})
			} else {
				emit(object{"id": r.ID, "result": result})
			}
		}()
	}
}
