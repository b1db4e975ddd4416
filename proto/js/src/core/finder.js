// Finds the leader, and notices when it goes silent.
//
// A search asks all known nodes side by side, and believes only a node that says that it leads itself. A silent leader
// is kept during the search, until another node leads in a higher term.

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
const { describe } = require("../values.js");
const { ignore, rejection } = require("./call.js");
const { Link } = require("./link.js");
const { Login } = require("./login.js");

const PING_AFTER = 150; // of silence while a prompt reply is due
const IDLE_PING_AFTER = 1000; // while only long polls and subscriptions are open
const SEARCH_AFTER_PING = 100;
const DEAD_AFTER = 5000; // at least; the silence after which a connection is closed
const RETRY = 50; // the pause before a node is tried again
const SLOW_RETRY = 250; // in a long search
const REFUSED_RETRY = 2000;
const LONG_SEARCH = 3000;
const MEMBERS_EVERY = 30_000;

/**
 * Whether waiting will not cure this problem.
 * @param {HoldfastError | undefined} problem
 */
const isRefusal = (problem) =>
  [AuthFailed, InvalidArgument, ProtocolError, VersionUnsupported].some((type) => problem instanceof type);

class Finder {
  /** @type {Link | undefined} */
  leader;
  /** @type {Map<string, Link>} */
  #links = new Map();
  /** @type {Set<Link>} */
  #asked = new Set();
  /** @type {Map<string, { error: HoldfastError, retryAt: number }>} Why each node is not the leader. */
  #problems = new Map();
  /** @type {number | undefined} */
  #searchingSince;
  #term = 0;
  #membersDue = 0;
  #addresses;
  #settings;
  #login;
  #onChange;

  /**
   * @param {import("../settings.js").Settings} settings
   * @param {() => void} onChange
   */
  constructor(settings, onChange) {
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
    this.#searchingSince ??= now;
    for (const address of this.#addresses) {
      const link = this.#links.get(address);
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

  /**
   * Accounts for time in which calls were open.
   * @param {number} elapsed
   * @param {boolean} urgent False if all of them may wait for long.
   */
  tick(elapsed, urgent) {
    for (const link of this.#links.values()) {
      if (link === this.leader || this.#asked.has(link) || !link.loggedIn) {
        link.silence += elapsed;
        if (link.silence > Math.max(DEAD_AFTER, this.#settings.timeout / 2)) {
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

  /**
   * A node denied that it leads. Its connection stays open for the replies that are still to come.
   * @param {Link} link
   * @param {HoldfastError} error
   */
  demote(link, error) {
    if (link === this.leader) {
      this.leader = undefined;
      this.#note(link.address, error);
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

  /** @param {string} address */
  #connect(address) {
    if (isRefusal(this.#problems.get(address)?.error)) {
      this.#problems.delete(address); // the credentials may have been renewed since
    }
    try {
      this.#links.set(address, new Link(address, this.#settings, this.#logIn.bind(this), this.#ended.bind(this)));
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
    this.#links.delete(link.address);
    this.#note(link.address, error);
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
    const afterTerm = this.#problems.get(link.address)?.error instanceof NoLeader ? this.#term : 0;
    link.send({ op: Op.NODE_STATUS, fields: { afterTerm } }, (outcome) => {
      this.#asked.delete(link);
      return outcome instanceof HoldfastError ? link.fail(outcome) : this.#answered(link, outcome.fields);
    });
  }

  /**
   * @param {Link} link
   * @param {import("../codec.js").Fields} status
   */
  #answered(link, { nodeState, term, leader, members }) {
    // A cluster that was restored or set up anew has a lower term, so a long search accepts any.
    const current = this.leader ? term > this.#term : term >= this.#term || this.#searchIsLong();
    const leads = nodeState === "leader" && (current || link === this.leader);
    if (leads) {
      this.#addresses = new Set(this.#settings.addresses);
    } else {
      this.#note(link.address, new NoLeader(`${nodeState} in term ${term}`));
      this.#learn(leader);
    }
    for (const member of members) {
      this.#learn(member.clientAddress);
    }
    if (leads && link !== this.leader) {
      this.#adopt(link, term);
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

module.exports = { Finder };
