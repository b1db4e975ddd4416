// The attribute in which the gateway stores RocketMQ's own properties, as protobuf: see raftlog/rules/rocketmq_note.h.

const NAMES = ["rocketmq", "rocketmq_base64"];
const MESSAGE_ID = 3;
const [VARINT, FIXED_64, BYTES] = [0, 1, 2];

function noteOf({ rocketmq, rocketmq_base64 = rocketmq?.base64 } = {}) {
  try {
    return rocketmq_base64
      ? Uint8Array.from(atob(rocketmq_base64), (letter) => letter.charCodeAt(0))
      : new TextEncoder().encode(rocketmq);
  } catch {
    return []; // The sender has given an attribute of its own this name.
  }
}

/** The names of the message's attributes, and its marker `encoded`, without what concerns the note. */
export function withoutNote(message) {
  const hidden = producerIdOf(message) ? NAMES : [];
  const { values = {}, ...encoded } = message.encoded ?? {};
  const marked = Object.entries(values).filter(([name]) => !hidden.includes(name));
  if (marked.length > 0) {
    encoded.values = Object.fromEntries(marked);
  }
  return { attributes: Object.keys(message.attributes ?? {}).filter((name) => !hidden.includes(name)), encoded };
}

/** The id that a RocketMQ producer got for the message, if it has one. */
export function producerIdOf({ attributes }) {
  const note = noteOf(attributes);
  let at = 0;
  const varint = () => {
    let value = 0;
    for (let factor = 1, more = true; more && at < note.length; factor *= 128) {
      value += (note[at] & 127) * factor;
      more = note[at++] > 127;
    }
    return value;
  };
  while (at < note.length) {
    const tag = varint();
    const [field, type] = [Math.floor(tag / 8), tag % 8];
    const value = (type === VARINT || type === BYTES) && varint();
    const length = { [VARINT]: 0, [FIXED_64]: 8, [BYTES]: value }[type] ?? 4;
    if (field === MESSAGE_ID && type === BYTES) {
      return new TextDecoder().decode(note.slice(at, at + length));
    }
    at += length;
  }
  return undefined;
}
