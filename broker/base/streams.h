/* streams.h: standard input, output and error, when the program was started without them. */
#ifndef HF_BROKER_BASE_STREAMS_H
#define HF_BROKER_BASE_STREAMS_H

/* To be called first. Their numbers would else be given to sockets and files, and what is
 * meant for a reader written there. Reading and writing fail instead. */
void streams_occupy(void);

#endif
