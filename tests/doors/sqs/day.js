// A producer with the AWS SDK and two workers with sqs-consumer: every task is done, and nobody sees an error.
const { SQSClient, CreateQueueCommand, SendMessageCommand } = require("@aws-sdk/client-sqs");
const { Consumer } = require("sqs-consumer");

const TASKS = process.env.HOLDFAST_TIMING === "1" ? 400 : 200;
const done = new Set();

const main = async () => {
  const sqs = new SQSClient({});
  const { QueueUrl } = await sqs.send(
    new CreateQueueCommand({ QueueName: "day-of-node", Attributes: { VisibilityTimeout: "5" } }),
  );
  const consumers = [1, 2].map(() =>
    Consumer.create({
      queueUrl: QueueUrl,
      sqs: new SQSClient({}),
      batchSize: 3,
      waitTimeSeconds: 1,
      handleMessage: async (message) => {
        const before = done.size;
        done.add(message.Body);
        if (before < TASKS / 2 && done.size >= TASKS / 2) {
          console.log("half");
        }
        if (done.size === TASKS) {
          for (const one of consumers) {
            one.stop();
          }
        }
        return message;
      },
    }),
  );
  for (const consumer of consumers) {
    for (const event of ["error", "processing_error", "timeout_error"]) {
      consumer.on(event, (error) => {
        throw error;
      });
    }
    consumer.start();
  }
  for (let i = 0; i < TASKS; i++) {
    await sqs.send(new SendMessageCommand({ QueueUrl, MessageBody: `task ${i}` }));
  }
  await Promise.all(consumers.map((c) => c.status.isRunning && new Promise((stopped) => c.on("stopped", stopped))));
  console.log(`${done.size} tasks with sqs-consumer`);
};

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
