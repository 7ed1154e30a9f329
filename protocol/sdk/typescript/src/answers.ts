/** The events of a streamed answer. */

import { type Call, type Client, STREAM_TIMEOUT_MS } from './client.js';
import { NetworkError } from './errors.js';
import { eventsOf } from './streams.js';
import type { CitedAnswer } from './types.js';

/** The next part of the text, which is not yet checked. */
export interface AnswerDelta {
  type: 'delta';
  text: string;
}

/** The last event. Its checked answer replaces the parts. */
export interface AnswerDone {
  type: 'done';
  answer: CitedAnswer;
}

export type AnswerEvent = AnswerDelta | AnswerDone;

/** Yields the events of an answer. Another node cannot continue it, so a cut is an error. */
export async function* answerEvents(client: Client, call: Call): AsyncGenerator<AnswerEvent, void> {
  const options = client.patient(call.options, STREAM_TIMEOUT_MS);
  const lines = client.lines({ ...call, accept: 'text/event-stream', options });
  for await (const { event, data } of eventsOf(lines)) {
    if (event === 'delta') {
      yield { type: 'delta', text: (JSON.parse(data) as { text: string }).text };
    } else if (event === 'done') {
      yield { type: 'done', answer: JSON.parse(data) as CitedAnswer };
      return;
    }
  }
  throw new NetworkError('the stream ended before the answer was complete');
}
