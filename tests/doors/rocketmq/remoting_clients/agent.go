// Producers and consumers that remoting_compare.py controls. That file describes the commands.
//
// usage: agent NAME_SERVER
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

var producers = map[string]rocketmq.TransactionProducer{}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func consume(name, topic, group, mode, tag string, retries int) error {
	orderly, model := strings.Contains(mode, "orderly"), consumer.Clustering
	if strings.Contains(mode, "broadcast") {
		model = consumer.BroadCasting
	}
	c := must(rocketmq.NewPushConsumer(consumer.WithNameServer(os.Args[1:]), consumer.WithGroupName(group),
		consumer.WithInstance(name), consumer.WithConsumerOrder(orderly), consumer.WithConsumerModel(model),
		consumer.WithMaxReconsumeTimes(int32(retries))))
	must(0, c.Subscribe(topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tag},
		func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			body := string(messages[0].Body)
			parts := strings.Split(body, ":")
			fmt.Println("begin", name, body)
			time.Sleep(must(time.ParseDuration(parts[2] + "ms")))
			fmt.Println("end", name, body)
			if parts[3] != "fail" && parts[3] != "uncommitted" {
				return consumer.ConsumeSuccess, nil
			}
			if settings, ok := primitive.GetOrderlyCtx(ctx); ok && parts[3] == "fail" {
				settings.SuspendCurrentQueueTimeMillis = 1000
				return consumer.SuspendCurrentQueueAMoment, nil
			}
			if settings, ok := primitive.GetConcurrentlyCtx(ctx); ok && retries > 0 {
				settings.DelayLevelWhenNextConsume = 1
			}
			return consumer.ConsumeRetryLater, nil
		}))
	return c.Start()
}

func newMessage(topic, body string) *primitive.Message {
	message := primitive.NewMessage(topic, []byte(body))
	message.Queue = &primitive.MessageQueue{QueueId: must(strconv.Atoi(strings.Split(body, ":")[0]))}
	return message
}

type byKey struct{}

func (byKey) Select(m *primitive.Message, queues []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	return queues[m.Queue.QueueId%len(queues)]
}

type checker bool

func (checker) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.UnknowState
}

func (commits checker) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	if commits {
		return primitive.CommitMessageState
	}
	return primitive.UnknowState
}

func options(group, instance string) []producer.Option {
	return []producer.Option{producer.WithNameServer(os.Args[1:]), producer.WithGroupName(group),
		producer.WithInstanceName(instance), producer.WithQueueSelector(byKey{}), producer.WithSendMsgTimeout(time.Minute)}
}

func run(sender rocketmq.Producer, w []string) {
	switch w[1] {
	case "consume":
		must(0, consume(w[2], w[3], w[4], w[5], w[6], must(strconv.Atoi(w[7]))))
	case "disconnect":
		for fd := 3; fd < 256; fd++ {
			_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // fails for other files
		}
	case "produce":
		if old := producers[w[2]]; old != nil {
			must(0, old.Shutdown())
		}
		producers[w[2]] = must(rocketmq.NewTransactionProducer(checker(w[3] == "commit"), options(w[2], w[0])...))
		must(0, producers[w[2]].Start())
	case "prepare":
		must(producers[w[2]].SendMessageInTransaction(context.Background(), newMessage(w[3], w[4])))
	case "batch":
		var messages []*primitive.Message
		for _, body := range w[5:] {
			messages = append(messages, newMessage(w[2], body).WithTag(w[3]))
		}
		must(sender.SendSync(context.Background(), messages...))
	default:
		for _, body := range w[5:] {
			message := newMessage(w[2], body).WithTag(w[3])
			if w[4] != "0" {
				message.WithProperty("__STARTDELIVERTIME", w[4])
			}
			must(sender.SendSync(context.Background(), message))
		}
	}
}

func main() {
	rlog.SetLogLevel("fatal")
	sender := must(rocketmq.NewProducer(options("senders", strconv.Itoa(os.Getpid()))...))
	must(0, sender.Start())
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, 1<<20)
	for input.Scan() {
		words := strings.Fields(input.Text())
		run(sender, words)
		fmt.Println("done", words[0], "ok")
	}
}
