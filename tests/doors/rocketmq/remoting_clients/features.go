// What programs do with rocketmq-client-go.
//
// usage: features NAME_SERVER PREFIX [ACCESS_KEY SECRET_KEY]
// The topics PREFIX-plain, -ordered (marked) and -paid must exist.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

var (
	server primitive.NamesrvAddr
	prefix string
	key    primitive.Credentials
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func message(topic, body string) *primitive.Message {
	return primitive.NewMessage(prefix+"-"+topic, []byte(body))
}

func options(group string) []producer.Option {
	return []producer.Option{producer.WithNameServer(server), producer.WithCredentials(key),
		producer.WithGroupName(prefix + group), producer.WithInstanceName(group),
		producer.WithQueueSelector(producer.NewHashQueueSelector()), producer.WithSendMsgTimeout(time.Minute)}
}

// The message "retried" fails once, and "poison" always.
func consume(group, topic string, orderly bool) chan string {
	got := make(chan string, 1000)
	c := must(rocketmq.NewPushConsumer(consumer.WithNameServer(server), consumer.WithCredentials(key),
		consumer.WithGroupName(prefix+"-"+group), consumer.WithInstance(group), consumer.WithConsumerOrder(orderly),
		consumer.WithMaxReconsumeTimes(1)))
	check(c.Subscribe(topic, consumer.MessageSelector{},
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			body := string(messages[0].Body)
			if body == "poison" && orderly {
				return consumer.SuspendCurrentQueueAMoment, nil
			}
			if body == "retried" && messages[0].ReconsumeTimes == 0 {
				return consumer.ConsumeRetryLater, nil
			}
			got <- body
			return consumer.ConsumeSuccess, nil
		}))
	check(c.Start())
	return got
}

func expect(got chan string, bodies ...string) {
	missing := map[string]bool{}
	for _, body := range bodies {
		missing[body] = true
	}
	for len(missing) > 0 {
		select {
		case body := <-got:
			if !missing[body] {
				panic(fmt.Sprintf("got %.20q instead of %.20v", body, bodies))
			}
			delete(missing, body)
		case <-time.After(3 * time.Minute):
			panic(fmt.Sprintf("timed out: %.20v", missing))
		}
	}
}

type payments struct{}

func (payments) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	return map[string]primitive.LocalTransactionState{"committed": primitive.CommitMessageState,
		"rolled back": primitive.RollbackMessageState, "checked": primitive.UnknowState}[string(m.Body)]
}

func (payments) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func main() {
	rlog.SetLogLevel("error")
	server, prefix = primitive.NamesrvAddr{os.Args[1]}, os.Args[2]
	if len(os.Args) > 3 {
		key = primitive.Credentials{AccessKey: os.Args[3], SecretKey: os.Args[4]}
	}
	ctx, large := context.Background(), strings.Repeat("large", 10000)
	p := must(rocketmq.NewProducer(options("senders")...))
	check(p.Start())

	got := consume("plain", prefix+"-plain", false)
	for _, m := range []*primitive.Message{message("plain", "retried"), message("plain", large),
		message("plain", "delayed").WithDelayTimeLevel(1)} {
		must(p.SendSync(ctx, m))
	}
	must(p.SendSync(ctx, message("plain", "batch 1"), message("plain", "batch 2")))
	check(p.SendOneWay(ctx, message("plain", "one-way")))
	check(p.SendAsync(ctx, func(_ context.Context, _ *primitive.SendResult, err error) { check(err) },
		message("plain", "async")))
	expect(got, "retried", large, "delayed", "batch 1", "batch 2", "one-way", "async")

	got = consume("ordered", prefix+"-ordered", true)
	for n := 0; n < 100; n++ {
		must(p.SendSync(ctx, message("ordered", strconv.Itoa(n)).WithShardingKey("key")))
	}
	must(p.SendSync(ctx, message("ordered", "poison").WithShardingKey("key")))
	for n := 0; n < 100; n++ {
		expect(got, strconv.Itoa(n))
	}
	expect(consume("undertaker", "%DLQ%"+prefix+"-ordered", false), "poison")

	got = consume("paid", prefix+"-paid", false)
	payer := must(rocketmq.NewTransactionProducer(payments{}, options("payers")...))
	check(payer.Start())
	for _, body := range []string{"rolled back", "committed", "checked"} {
		must(payer.SendMessageInTransaction(ctx, message("paid", body)))
	}
	expect(got, "committed", "checked")
}
