// Finds the leader, and notices when it goes silent.
//
// A search asks all known nodes side by side, and believes only a node that says that it leads itself. A silent leader
// is kept during the search, until another node leads in a higher term. If the leader is out of reach, a second
// connection asks a node to relay, and then answers as the leader.

"use strict";

const {
  AuthFailed,
  Closed,
  InvalidArgument,
  NoLeader,
  ProtocolError,
  Timeout,
  VersionUnsupported,
} = require("../../generated/errors.js");
const { Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { performance, setTimeout } = require("../timers.js");
const { describe } = require("../values.js");
const { ignore, rejection } = require("./call.js");
const { Link } = require("./link.js");
const { Login } = require("./login.js");

const PING_AFTER = 150; // of silence while a prompt reply is due
const IDLE_PING_AFTER = 1000; // while only long polls and subscriptions are open
const SEARCH_AFTER_PING = 100;
const DEAD_AFTER = 5000; // at least; the silence after which a connection is closed
const IDLE_DEAD_MIN = 500; // These bound that silence for a connection that was idle, if a caller is waiting.
const IDLE_DEAD_MAX = 2000;
const RETRY = 50; // the pause before a node is tried again
const SLOW_RETRY = 250; // in a long search
const REFUSED_RETRY = 2000;
const LONG_SEARCH = 3000;
const MEMBERS_EVERY = 30_000;
const RELAY_AFTER = 200; // since a node has named the leader
const REDIAL_AFTER = 1000; // the same for a given address that names none: a balancer may pick another node
const DIRECT_EVERY = 5000; // how often the address of a relayed leader is tried

/**
 * Whether waiting will not cure this problem.
 * @param {HoldfastError | undefined} problem
 */
const isRefusal = (problem) =>
  [AuthFailed, InvalidArgument, ProtocolError, VersionUnsupported].some((type) => problem instanceof type);

class Finder {
  /** @type {Link | undefined} */
  leader;
  /** @type {Map<string, Link>} By route. */
  #links = new Map();
  /** @type {Set<Link>} */
  #asked = new Set();
  /** @type {Map<string, { error: HoldfastError, retryAt: number }>} Why each node is not the leader. */
  #problems = new Map();
  /** @type {number | undefined} */
  #searchingSince;
  #term = 0;
  #membersDue = 0;
  /** @type {Map<string, number>} */
  #relayAt = new Map();
  #direct = ""; // the leader's own address
  #directDue = 0;
  #clusters = new Set(); // the ids that the given addresses have reported
  #mayMove;
  #addresses;
  #settings;
  #login;
  #onChange;

  /**
   * @param {import("../settings.js").Settings} settings
   * @param {() => void} onChange
   * @param {() => boolean} mayMove
   */
  constructor(settings, onChange, mayMove) {
    this.#mayMove = mayMove;
    this.#settings = settings;
    this.#addresses = new Set(settings.addresses);
    this.#login = new Login(settings);
    this.#onChange = onChange;
  }

  get searching() {
    return this.#searchingSince !== undefined;
  }

  /** Tries each node whose pause is over. */
  search() {
    const now = performance.now();
    if (!this.searching) {
      this.#searchingSince = now;
      this.#relayAt.clear();
    }
    for (const address of this.#addresses) {
      const link = this.#links.get(address);
      if (link) {
        this.#seekRelay(address, now);
      }
      if (now < (this.#problems.get(address)?.retryAt ?? 0)) {
        continue;
      }
      if (!link) {
        this.#connect(address);
      } else if (link.loggedIn && link !== this.leader) {
        this.#ask(link);
      }
    }
  }

  tryDirect() {
    if (this.leader?.relay && this.#direct && performance.now() > this.#directDue) {
      this.#directDue = performance.now() + DIRECT_EVERY;
      this.#links.get(this.#direct)?.fail(new Timeout("no response"));
      this.#connect(this.#direct);
      // A socket that is still connecting would keep the process alive.
      const link = this.#links.get(this.#direct);
      setTimeout(() => link?.socket.connecting && link.fail(new Timeout("no response")), REDIAL_AFTER).unref();
    }
  }

  /**
   * Accounts for time in which calls were open.
   * @param {number} elapsed
   * @param {boolean} urgent False if all of them may wait for long.
   */
  tick(elapsed, urgent) {
    if (!urgent) {
      this.noteIdle();
    }
    for (const link of this.#links.values()) {
      if (link === this.leader || this.#asked.has(link) || !link.loggedIn) {
        link.silence += elapsed;
        if (this.#isDead(link, urgent)) {
          link.fail(new Timeout("no response"));
        }
      }
    }
    const leader = this.leader;
    if (!leader || (leader.pinged && leader.silence > PING_AFTER + SEARCH_AFTER_PING)) {
      return this.search();
    }
    this.rest();
    if (!leader.pinged && leader.silence > (urgent ? PING_AFTER : IDLE_PING_AFTER)) {
      leader.pinged = true;
      leader.silence = PING_AFTER;
      leader.send({ op: Op.PING, fields: {} }, ignore);
    }
    if (performance.now() > this.#membersDue) {
      this.#membersDue = performance.now() + MEMBERS_EVERY;
      this.#ask(leader);
    }
  }

  noteIdle() {
    if (this.leader) {
      this.leader.wasIdle = true;
    }
  }

  /**
   * @param {Link} link
   * @param {boolean} urgent
   */
  #isDead({ wasIdle, pinged, silence }, urgent) {
    const { timeout } = this.#settings;
    const patience = urgent ? Math.min(Math.max(timeout / 10, IDLE_DEAD_MIN), IDLE_DEAD_MAX) : DEAD_AFTER;
    return (wasIdle && pinged && silence > patience && this.#mayMove()) || silence > Math.max(DEAD_AFTER, timeout / 2);
  }

  /**
   * A node denied that it leads. Its connection stays open for the replies that are still to come.
   * @param {Link} link
   * @param {HoldfastError} error
   */
  demote(link, error) {
    if (link === this.leader) {
      this.leader = undefined;
      this.#note(link.route, error);
      this.#learn(error.details.leader);
    }
  }

  /** Ends the search. */
  rest() {
    this.#searchingSince = undefined;
  }

  /** Whether to give up at once: a node refused the login or the handshake, and none is left to try. */
  isRefused() {
    if (this.leader) {
      return false;
    }
    const errors = [...this.#addresses].map((address) => this.#problems.get(address)?.error);
    return errors.some(isRefusal) && errors.every((error) => error && !(error instanceof NoLeader));
  }

  /** Why there is no leader. */
  explain() {
    for (const [address, { error }] of this.#problems) {
      if (isRefusal(error)) {
        return rejection(error.code, { ...error.details, message: `${address}: ${error.message}` });
      }
    }
    const answers = [...this.#addresses].map(
      (at) => `${at}: ${this.#problems.get(at)?.error.message ?? "no response"}`,
    );
    return new NoLeader(`no leader was found (${answers.join("; ")})`);
  }

  close() {
    for (const link of this.#links.values()) {
      link.fail(new Closed("the client was closed"));
    }
  }

  /**
   * @param {string} address
   * @param {number} now
   */
  #seekRelay(address, now) {
    if (!this.#relayAt.has(address) && this.#settings.addresses.includes(address)) {
      this.#relayAt.set(address, now + REDIAL_AFTER);
    }
    const route = `via ${address}`;
    if (now >= Math.max(this.#relayAt.get(address) ?? Infinity, this.#problems.get(route)?.retryAt ?? 0)) {
      this.#relayAt.delete(address);
      const link = this.#links.get(route);
      if (!link) {
        this.#connect(address, true);
      } else if (link.loggedIn && link !== this.leader) {
        this.#ask(link);
      }
    }
  }

  /** @param {string} address */
  #connect(address, relay = false) {
    if (isRefusal(this.#problems.get(address)?.error)) {
      this.#problems.delete(address); // the credentials may have been renewed since
    }
    try {
      const link = new Link(address, this.#settings, this.#logIn.bind(this), this.#ended.bind(this), relay);
      this.#links.set(link.route, link);
    } catch (cause) {
      this.#note(address, new InvalidArgument(`cannot connect: ${describe(cause)}`, { cause }));
    }
  }

  /** @param {Link} link */
  async #logIn(link) {
    try {
      await this.#login.run(link);
    } catch (cause) {
      return link.fail(cause instanceof HoldfastError ? cause : new AuthFailed(`cannot log in: ${describe(cause)}`));
    }
    link.loggedIn = true;
    this.#ask(link);
  }

  /**
   * @param {Link} link
   * @param {HoldfastError} error
   */
  #ended(link, error) {
    this.#links.delete(link.route);
    this.#note(link.route, error);
    if (link === this.leader) {
      this.leader = undefined;
      this.#onChange();
    }
  }

  /**
   * @param {string} address
   * @param {HoldfastError} error
   */
  #note(address, error) {
    const pause = this.#searchIsLong() ? SLOW_RETRY : RETRY;
    this.#problems.set(address, { error, retryAt: performance.now() + (isRefusal(error) ? REFUSED_RETRY : pause) });
  }

  #searchIsLong() {
    return performance.now() - (this.#searchingSince ?? Infinity) > LONG_SEARCH;
  }

  /** @param {string | undefined} address */
  #learn(address) {
    if (address) {
      this.#addresses.add(address);
    }
  }

  /** @param {Link} link */
  #ask(link) {
    if (this.#asked.has(link) || !link.open) {
      return;
    }
    this.#asked.add(link);
    // A node that has just said that it does not lead holds its reply until there is a new leader.
    const afterTerm = !link.relay && this.#problems.get(link.address)?.error instanceof NoLeader ? this.#term : 0;
    link.send({ op: Op.NODE_STATUS, fields: { afterTerm } }, (outcome) => {
      this.#asked.delete(link);
      return outcome instanceof HoldfastError ? link.fail(outcome) : this.#answered(link, outcome.fields);
    });
  }

  /**
   * @param {Link} link
   * @param {import("../codec.js").Fields} status
   */
  #answered(link, { nodeState, term, leader, leaderId, members, clusterId, level }) {
    link.level = Math.max(link.level, level);
    // A learned address, such as 127.0.0.1:7400, may lead to another cluster from here.
    if (clusterId && this.#settings.addresses.includes(link.address)) {
      this.#clusters.add(clusterId);
    } else if (clusterId && this.#clusters.size > 0 && !this.#clusters.has(clusterId)) {
      return link.fail(new NoLeader("it belongs to another cluster"));
    }
    // A cluster that was restored or set up anew has a lower term, so a long search accepts any.
    const current = this.leader ? term > this.#term : term >= this.#term || this.#searchIsLong();
    const leads = nodeState === "leader" && (current || link === this.leader);
    if (leads) {
      this.#addresses = new Set(this.#settings.addresses);
      this.#direct = leader;
    } else if (link.relay && link !== this.leader) {
      return link.fail(new NoLeader("it cannot relay to a leader"));
    } else {
      this.#note(link.route, new NoLeader(`${nodeState} in term ${term}`));
      this.#learn(leader);
      if (current && leaderId) {
        const due = performance.now() + RELAY_AFTER;
        this.#relayAt.set(link.address, Math.min(due, this.#relayAt.get(link.address) ?? due));
      }
    }
    for (const member of members) {
      this.#learn(member.clientAddress);
    }
    if (leads && link !== this.leader) {
      this.#adopt(link, term);
    } else if (this.leader?.relay && !link.relay && nodeState === "leader" && term === this.#term && this.#mayMove()) {
      this.leader.fail(new Closed("the leader is reachable directly"));
    } else if (this.searching) {
      this.search();
    }
  }

  /**
   * @param {Link} link
   * @param {number} term
   */
  #adopt(link, term) {
    this.leader = link;
    this.#term = term;
    this.#directDue = performance.now() + DIRECT_EVERY;
    this.#membersDue = performance.now() + MEMBERS_EVERY;
    this.rest();
    for (const other of this.#links.values()) {
      if (other !== link) {
        other.fail(new Closed("another node leads"));
      }
    }
    this.#problems.clear();
    this.#onChange();
  }
}

exports.Finder = Finder;
