/*
 * Raft with drafty's rejoin protocol, on three nodes. Run it with `deno task spec`.
 * docs/internals/testing.md maps each action to its code and justifies the abstractions.
 *
 * Parameters, which checks.ts sets:
 *   TERMS    the highest term, at most 3
 *   ENTRIES  the longest log, at most 5
 *   DELAYED  how many messages besides Append and RejoinRequest can be delayed at the same time, at most 2
 *   FAULTS   FAULT_COUNT disk faults in order, such as `unmount(C); remount(C)`; each strikes at any time
 *   STARTED  if defined, A already leads term 1 and all nodes have its first entry
 *   MAY_CAMPAIGN(node, term)  restricts the candidates
 *   REMOVED  the rules to leave out, joined with |, or 0
 *   WITNESS  if defined, a commit that needs a rejoined node is reported as an error
 */

#define WAIT_FOR_ADMISSION     1
#define COMMIT_BEFORE_ADMIT    2
#define MATCH_NONCE            4
#define IGNORE_EARLIER         8
#define IGNORE_LATER           16
#define NO_CAMPAIGN_BEHIND     32
#define NO_CAMPAIGN_SUPERSEDED 64
#define VOTE_NAMES_CANDIDATE   128
#define ADMISSION_TERM         256
#define COUNT_OWN_FSYNC        512
#define ONE_CHANGE_AT_A_TIME   1024
#define RESET_PROGRESS         2048
#define ADOPT_TERM             4096
#define VOTE_FOR_LEADER        8192
#define without(rule) (((REMOVED) & rule) != 0)

#define A 0
#define B 1
#define C 2
#define name(i) ('A' + (i))
#define vote(i) ((i) + 1) /* so that 0 is no vote */
#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))

/*
 * A log is an integer with one hex digit per entry, lowest first. An entry has a term and a nonce. Nonce 0 is a
 * write or a no-op. Any other starts an incarnation of the node that drew the nonce.
 */
#define entry(term, nonce) (4 * (term) + (nonce))
#define entryAt(log, index) ((((log) << 4) >> (4 * (index))) & 15)
#define termAt(log, index) (entryAt(log, index) / 4)
#define nonceAt(log, index) (entryAt(log, index) % 4)
#define length(log) ((log > 0) + (log > 15) + (log > 255) + (log > 4095) + (log > 65535))
#define prefix(log, upTo) ((log) & ((1 << (4 * (upTo))) - 1))
#define startsWith(log, start) (prefix(log, length(start)) == start)
#define position(term, index) (8 * (term) + (index)) /* ordered as in elections */
#define logEnd(log) position(termAt(log, length(log)), length(log))

/* The incarnation of node i according to a log: the index of its last rejoin entry, or 0. */
#define admits(log, index, i) ((drawn[i] >> nonceAt(log, index)) & 1)
#define incarnationIn(log, i) \
  (admits(log, 5, i) -> 5 : (admits(log, 4, i) -> 4 : (admits(log, 3, i) -> 3 : (admits(log, 2, i) -> 2 : 0))))
#define NONCE_BITS 209715 /* 0x33333 */
#define hasRejoinAfter(log, index) ((((log) & NONCE_BITS) >> (4 * (index))) != 0)

mtype = { Follower, Candidate, Leader, Rejoining, RequestVote, Vote, Append, Ack, Admission };

typedef Directory { int log; byte term, votedFor, incarnation, admissionTerm }
typedef Process {
  mtype role = Follower;
  byte nonce;       /* while rejoining */
  byte unsynced;    /* how many entries at the end of a leader's log are not durable */
  byte commitIndex; /* of a leader; 0 until it commits in its own term */
  byte matchIndex[3]
}
/*
 * `incarnation` is the sender's. `body` is the log end in RequestVote, the candidate's incarnation in Vote, a
 * prefix of the leader's log in Append and Admission, and the match index in Ack.
 */
typedef Message { int body; mtype type; byte from, to, term, incarnation, nonce }

Directory disk[3], unmounted[3];
Process node[3];
Message delayed[2];
int sent[4]; /* the longest log of each term's leader */
byte nonceCount;
byte drawn[3]; /* the set of nonces that each node has drawn */
byte faultCount, highestTerm;

/* History, for the properties. */
int acknowledged;    /* the longest committed log */
byte committedBy[4]; /* how much of it was committed in each term or earlier */
byte leaderOf[4];

/* Temporaries, which are 0 between actions. */
Message m;
byte self, peer, n, k;

/* ---------------------------------------------------------------------------------------------- properties */

#define check(condition, property) if :: !(condition) -> printf(property); assert(false) :: else fi

#define isComplete(i) \
  (node[i].role != Leader || prefix(disk[i].log ^ acknowledged, committedBy[disk[i].term]) == 0)
#define isDurableOn(i) \
  (startsWith(disk[i].log, acknowledged) && length(disk[i].log) - node[i].unsynced >= length(acknowledged))

inline checkInvariants() {
  check(isComplete(A) && isComplete(B) && isComplete(C), "violated: leader completeness\n");
  /* Acknowledged writes are on two disks, less one for each node that has had a disk fault. */
  check((isDurableOn(A) || drawn[A]) + (isDurableOn(B) || drawn[B]) + (isDurableOn(C) || drawn[C]) >= 2,
        "violated: durability\n")
}

inline recordElection(i) {
  printf("  %c leads term %d\n", name(i), disk[i].term);
  check(leaderOf[disk[i].term] == 0, "violated: election safety\n");
  leaderOf[disk[i].term] = vote(i); sent[disk[i].term] = disk[i].log
}

inline recordCommit(i, upTo) {
  printf("  %c commits entry %d\n", name(i), upTo);
  check(prefix(disk[i].log ^ acknowledged, min(upTo, length(acknowledged))) == 0, "violated: durability\n");
  acknowledged = acknowledged | prefix(disk[i].log, upTo);
  for (k : disk[i].term .. TERMS) { committedBy[k] = max(committedBy[k], upTo) }
#ifdef WITNESS
  check(m.type != Ack || m.incarnation == 0, "reached: a commit that needs a rejoined node\n")
#endif
}

/* ------------------------------------------------------------------------------------------------- helpers */

inline setMessage(x, type_, from_, to_, term_, incarnation_, body_, nonce_) {
  x.body = body_; x.type = type_; x.to = to_; x.from = from_;
  x.term = term_; x.incarnation = incarnation_; x.nonce = nonce_
}
#define copyMessage(x, y) setMessage(x, y.type, y.from, y.to, y.term, y.incarnation, y.body, y.nonce)
#define discard(x) setMessage(x, 0, 0, 0, 0, 0, 0, 0)
#define send(type, i, to, body) setMessage(m, type, i, to, disk[i].term, disk[i].incarnation, body, 0)

inline printMessage() {
  printm(m.type); printf(" from %c (term %d, ", name(m.from), m.term);
  if
  :: m.type == RequestVote ->
     printf("incarnation %d, last entry %d of term %d)\n", m.incarnation, m.body % 8, m.body / 8)
  :: m.type == Vote -> printf("incarnation %d, for incarnation %d)\n", m.incarnation, m.body)
  :: m.type == Ack -> printf("incarnation %d, up to entry %d)\n", m.incarnation, m.body)
  :: else -> printf("up to entry %d)\n", length(m.body))
  fi
}

inline setDirectory(x, log_, term_, votedFor_, incarnation_, admissionTerm_) {
  x.log = log_; x.term = term_; x.votedFor = votedFor_;
  x.incarnation = incarnation_; x.admissionTerm = admissionTerm_
}
#define copyDirectory(x, y) setDirectory(x, y.log, y.term, y.votedFor, y.incarnation, y.admissionTerm)
#define erase(x) setDirectory(x, 0, 0, 0, 0, 0)

inline dropLastEntry(i) {
  printf("  %c loses entry %d\n", name(i), length(disk[i].log));
  disk[i].log = prefix(disk[i].log, length(disk[i].log) - 1)
}

/* Writes are ordered, so persisting a new term also makes a former leader's entries durable. */
inline become(i, newRole) {
  node[i].role = newRole; node[i].nonce = 0; node[i].unsynced = 0; node[i].commitIndex = 0;
  node[i].matchIndex[A] = 0; node[i].matchIndex[B] = 0; node[i].matchIndex[C] = 0
}

inline adoptTerm(i) {
  if
  :: m.term > disk[i].term -> disk[i].term = m.term; disk[i].votedFor = 0; become(i, Follower)
  :: else
  fi
}

#define mayAppend(i) (node[i].role == Leader && length(disk[i].log) < ENTRIES)
inline append(i, entryNonce) {
  disk[i].log = disk[i].log | (entry(disk[i].term, entryNonce) << (4 * length(disk[i].log)));
  sent[disk[i].term] = disk[i].log;
  node[i].unsynced++
}

/* Any two durable copies commit an entry, with or without the leader's. */
#define mayCommit(i, index) (index > node[i].commitIndex && termAt(disk[i].log, index) == disk[i].term)
#define matches(i, j) (node[i].matchIndex[j] >= n)
inline maybeCommit(i) {
  node[i].matchIndex[i] = length(disk[i].log) - (without(COUNT_OWN_FSYNC) -> 0 : node[i].unsynced);
  n = ENTRIES;
  do :: matches(i, A) + matches(i, B) + matches(i, C) < 2 -> n-- :: else -> break od;
  if
  :: mayCommit(i, n) -> node[i].commitIndex = n; recordCommit(i, n)
  :: else
  fi;
  /* Forgetting what cannot affect a later commit merges equivalent states. */
  for (k : A .. C) {
    n = node[i].matchIndex[k];
    node[i].matchIndex[k] = (k != i && mayCommit(i, n) -> n : 0)
  };
  n = 0
}

/* ------------------------------------------------------------------------------------------------ handlers */

inline handleRequestVote(i) {
  if
  :: (disk[i].votedFor == 0 || disk[i].votedFor == vote(m.from)) && m.body >= logEnd(disk[i].log) &&
     (without(ADMISSION_TERM) || m.body >= position(disk[i].admissionTerm, disk[i].incarnation)) ->
     disk[i].votedFor = vote(m.from);
     send(Vote, i, m.from, m.incarnation)
  :: else -> discard(m)
  fi
}

/* A candidate's own vote is durable before it sends a request, so one more is a quorum, however late. */
inline handleVote(i) {
  if
  :: node[i].role == Candidate && (m.body == disk[i].incarnation || without(VOTE_NAMES_CANDIDATE)) ->
     become(i, Leader); recordElection(i);
     if :: mayAppend(i) -> append(i, 0) :: else fi
  :: else
  fi;
  discard(m)
}

inline handleAppend(i) {
  become(i, Follower);
  disk[i].log = (startsWith(disk[i].log, m.body) -> disk[i].log : m.body);
  send(Ack, i, m.from, length(m.body))
}

inline handleAck(i) {
  if
  :: node[i].role == Leader && m.body > node[i].matchIndex[m.from] ->
     node[i].matchIndex[m.from] = m.body; maybeCommit(i)
  :: else
  fi;
  discard(m)
}

inline startIncarnation(i) {
  disk[i].incarnation = incarnationIn(m.body, i);
  disk[i].admissionTerm = termAt(m.body, length(m.body));
  printf("  %c starts incarnation %d\n", name(i), disk[i].incarnation);
  if :: !without(ADOPT_TERM) -> adoptTerm(i) :: else fi;
  if
  :: disk[i].votedFor == 0 && !without(VOTE_FOR_LEADER) ->
     disk[i].votedFor = (disk[i].term > m.term -> vote(i) : vote(m.from))
  :: else
  fi;
  become(i, Follower);
  discard(m)
}

#define counts(incarnation, known) \
  ((incarnation >= known || without(IGNORE_EARLIER)) && (incarnation <= known || without(IGNORE_LATER)))

/* Handles m, and replaces it with the response, if any. */
inline receive(i) {
  printf("%c receives ", name(i)); printMessage();
  n = incarnationIn(disk[i].log, m.from);
  if
  :: m.type == Admission && m.nonce == node[i].nonce -> startIncarnation(i)
  :: m.type != Admission && node[i].role != Rejoining && m.term >= disk[i].term ->
     if
     :: m.type == RequestVote -> adoptTerm(i); handleRequestVote(i)
     :: m.type == Append -> adoptTerm(i); handleAppend(i)
     :: m.type == Vote && m.term == disk[i].term && counts(m.incarnation, n) -> handleVote(i)
     :: m.type == Ack && m.term == disk[i].term && counts(m.incarnation, n) -> handleAck(i)
     :: else -> discard(m)
     fi
  :: else -> discard(m)
  fi
}

/* ------------------------------------------------------------------------------------------------- actions */

/* A node that has seen higher terms, for example in rejections, skips them. */
inline campaign(i, newTerm) {
  d_step {
    newTerm <= TERMS && newTerm > disk[i].term && node[i].role != Rejoining &&
    newTerm <= highestTerm + 1 && MAY_CAMPAIGN(i, newTerm) &&
    (without(NO_CAMPAIGN_SUPERSEDED) || incarnationIn(disk[i].log, i) <= disk[i].incarnation) &&
    (without(NO_CAMPAIGN_BEHIND) || incarnationIn(disk[i].log, i) >= disk[i].incarnation &&
      (without(ADMISSION_TERM) || termAt(disk[i].log, length(disk[i].log)) >= disk[i].admissionTerm)) ->
    printf("%c campaigns in term %d\n", name(i), newTerm);
    become(i, Candidate); disk[i].term = newTerm; disk[i].votedFor = vote(i);
    highestTerm = max(highestTerm, newTerm)
  }
}

inline requestVote(i, j) {
  d_step { node[i].role == Candidate -> send(RequestVote, i, j, logEnd(disk[i].log)) }
}

inline propose(i) {
  d_step { mayAppend(i) -> printf("%c appends a write\n", name(i)); append(i, 0) }
}

/* An fsync is postponed until it can commit something. `crash` allows for one that completed earlier. */
#define awaitsFsync(i, j) (node[i].matchIndex[j] > length(disk[i].log) - node[i].unsynced)
inline fsync(i) {
  d_step {
    node[i].unsynced > 0 && (awaitsFsync(i, A) || awaitsFsync(i, B) || awaitsFsync(i, C)) ->
    printf("%c fsyncs an entry\n", name(i)); node[i].unsynced--; maybeCommit(i)
  }
}

/*
 * Any prefix of a leader's log, durable or not, may arrive at any later time and any number of times. One that
 * the follower already has is a heartbeat.
 */
inline replicate(t, j) {
  d_step {
    sent[t] != 0 && leaderOf[t] != vote(j) && t >= disk[j].term && node[j].role != Rejoining ->
    setMessage(m, Append, leaderOf[t] - 1, j, t, 0, sent[t], 0)
  };
  do :: d_step { m.body > 15 -> m.body = prefix(m.body, length(m.body) - 1) } :: break od
}

/* Any RejoinRequest that was ever sent may arrive, at any time and any number of times. */
#define requester(nonce) ((drawn[A] >> nonce) & 1 -> A : ((drawn[B] >> nonce) & 1 -> B : C))
inline appendIncarnation(i, r) {
  d_step {
    r <= nonceCount && mayAppend(i) && requester(r) != i &&
    nonceAt(disk[i].log, incarnationIn(disk[i].log, requester(r))) != r &&
    (without(ONE_CHANGE_AT_A_TIME) ||
      node[i].commitIndex > 0 && !hasRejoinAfter(disk[i].log, node[i].commitIndex)) ->
    peer = requester(r); append(i, r);
    printf("%c appends incarnation %d of %c\n", name(i), length(disk[i].log), name(peer));
    node[i].matchIndex[peer] = (without(RESET_PROGRESS) -> node[i].matchIndex[peer] : 0)
  }
}

/* Sends the log up to its last committed configuration. A new leader may know of any earlier commit. */
inline admit(i, j) {
  d_step {
    node[i].role == Leader && node[j].role == Rejoining ->
    n = (without(COMMIT_BEFORE_ADMIT) -> length(disk[i].log) : committedBy[disk[i].term])
  };
  do :: d_step { n > 0 && node[i].commitIndex == 0 -> n-- } :: break od;
  skip; /* Spin forbids a jump into a d_step */
  d_step {
    do :: n > 0 && nonceAt(disk[i].log, n) == 0 -> n-- :: else -> break od;
    k = incarnationIn(prefix(disk[i].log, n), j);
    if
    :: k > 0 && (nonceAt(disk[i].log, k) == node[j].nonce || without(MATCH_NONCE)) ->
       send(Admission, i, j, prefix(disk[i].log, n)); m.nonce = node[j].nonce
    :: else
    fi
  }
}

/* A crash that loses no entries only disables actions, so it need not be explored. */
inline crash(i) {
  d_step { node[i].unsynced > 0 -> printf("%c crashes\n", name(i)); dropLastEntry(i) };
  do :: node[i].unsynced > 1 -> node[i].unsynced--; dropLastEntry(i) :: break od;
  become(i, Follower)
}

/* ------------------------------------------------------------------------------------------------- network */

/* Whether a message can never have an effect again. */
#define isObsolete(x) ( \
  x.type == Admission -> x.nonce != node[x.to].nonce : ( \
  x.type == Ack -> node[x.to].role != Leader || x.term != disk[x.to].term || !mayCommit(x.to, x.body) : \
  faultCount == FAULT_COUNT && (x.term < disk[x.to].term || \
    x.type == Vote && x.term == disk[x.to].term && node[x.to].role != Candidate)))

inline delay(slot) {
  d_step {
    slot < DELAYED && m.type != 0 && m.type != Append && !isObsolete(m) ->
    printm(m.type); printf(" from %c to %c is delayed\n", name(m.from), name(m.to));
    copyMessage(delayed[slot], m); discard(m)
  }
}

/* The message also stays in its slot, so it can arrive again. */
inline redeliver(slot) {
  d_step { delayed[slot].type != 0 -> copyMessage(m, delayed[slot]) }
}

#define isPast(t, i) (disk[i].term > t || leaderOf[t] == vote(i))

/* Delivers, delays or loses m, and then its response. */
inline transmit() {
  do
  :: d_step { m.type != 0 -> peer = m.to; receive(peer) }
  :: delay(0)
  :: delay(1)
  :: m.type == 0 || (m.type == Vote || m.type == Ack) && !isObsolete(m) -> break /* a lost request is like one never sent */
  od;
  peer = 0; /* Spin forbids a jump into a d_step */
  d_step {
    checkInvariants();
    /* Once terms can no longer go back, every node rejects the entries of an earlier one. */
    for (k : 1 .. TERMS - 1) {
      sent[k] = (faultCount == FAULT_COUNT && isPast(k, A) && isPast(k, B) && isPast(k, C) -> 0 : sent[k])
    };
    for (k : 0 .. DELAYED - 1) { if :: isObsolete(delayed[k]) -> discard(delayed[k]) :: else fi };
    discard(m); self = 0; n = 0; k = 0
  }
}

/* --------------------------------------------------------------------------------------------- disk faults */

inline startRejoin(i) {
  faultCount++; nonceCount++; assert(nonceCount <= 3);
  drawn[i] = drawn[i] | (1 << nonceCount);
  if :: !without(WAIT_FOR_ADMISSION) -> node[i].role = Rejoining; node[i].nonce = nonceCount :: else fi
}

inline wipe(i) {
  d_step { printf("%c loses its disk\n", name(i)); become(i, Follower); erase(disk[i]); startRejoin(i) }
}

/* The node detects that it may have lost its vote and any suffix of its log, or learns that it is superseded. */
inline damage(i) {
  atomic {
    d_step { printf("%c distrusts its disk\n", name(i)); become(i, Follower); startRejoin(i) };
    do
    :: disk[i].log > 0 -> dropLastEntry(i)
    :: disk[i].votedFor > 0 -> disk[i].votedFor = 0
    :: break
    od
  }
}

inline unmount(i) {
  d_step {
    node[i].role != Rejoining -> printf("%c starts without its directory\n", name(i));
    become(i, Follower); copyDirectory(unmounted[i], disk[i]); erase(disk[i]); startRejoin(i)
  }
}

/* The directory looks intact, even if it has been superseded. */
inline remount(i) {
  d_step {
    printf("%c starts with its old directory\n", name(i));
    become(i, Follower); copyDirectory(disk[i], unmounted[i]); erase(unmounted[i]); faultCount++
  }
}

/* ----------------------------------------------------------------------------------------------- processes */

proctype cluster() {
  do
  :: atomic {
       if
       :: redeliver(0)
       :: redeliver(1)
       :: if :: self = A :: self = B :: self = C fi;
          if
          :: campaign(self, 1) :: campaign(self, 2) :: campaign(self, 3)
          :: propose(self)
          :: fsync(self)
          :: crash(self)
          :: replicate(1, self) :: replicate(2, self) :: replicate(3, self)
          :: requestVote(self, (self + 1) % 3) :: requestVote(self, (self + 2) % 3)
          :: appendIncarnation(self, 1) :: appendIncarnation(self, 2) :: appendIncarnation(self, 3)
          :: admit(self, (self + 1) % 3) :: admit(self, (self + 2) % 3)
          :: else
          fi
       fi;
       transmit()
     }
  od
}

init {
#ifdef STARTED
  d_step {
    for (k : A .. C) { setDirectory(disk[k], entry(1, 0), 1, vote(A), 0, 0) };
    become(A, Leader); recordElection(A); node[A].commitIndex = 1; recordCommit(A, 1);
    highestTerm = 1; k = 0
  };
#endif
  run cluster();
  FAULTS
}
