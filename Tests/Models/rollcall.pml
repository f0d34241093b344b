/* The roll call before a write that could serve blocked pops, as in docs/internals/requests.md. tools/model-check sets the BUG_ macros.
 *
 * Two clients of another node are blocked at a leader, which gets two pushes. Clients close, and the node hangs, at any time.
 * The link keeps its order. No element may go to a client that had gone, or whose node had hung, before its push arrived.
 */

#define BIT(n) (1 << (n))
#define CANCEL 10 /* plus the client; a lower number answers that round */

chan calls = [2] of { byte };
chan answers = [4] of { byte };

/* Bit sets of clients. */
byte closed, noticed, blocked = 3, served;

/* The clients' node. */
bool isHung;
byte received, polled; /* rounds */

/* The leader. */
byte round = 1, asked, answered;
byte needed[2];   /* by push: the first round after its arrival; 0 before that */
byte hadGone[2];  /* by push: the clients that had gone at its arrival */
byte logged;      /* bit set of pushes */
byte message;

#define WHEN(condition, action) if :: (condition) -> action :: else fi
#define CHECK(name, condition) name = (condition); assert(name)
bool taker_was_there = 1, served_once = 1, push_is_logged = 1;

#ifdef BUG_EARLIER_ROUND_COUNTS
#define firstRound (asked -> asked : round)
#else
#define firstRound round
#endif
#ifdef BUG_ANSWER_WITHOUT_POLL
#define answerable received
#else
#define answerable polled
#endif

inline close(c) { closed = closed | BIT(c) }

inline hang() { isHung = true }

inline receiveCall() { calls?received }

inline poll() {
    WHEN((closed & ~noticed) & 1, answers!(CANCEL + 0));
    WHEN((closed & ~noticed) & 2, answers!(CANCEL + 1));
    noticed = closed;
    polled = received
}

inline answer() { answers!answerable; received = (answerable == received -> 0 : received); polled = 0 }

inline arrive(p) { needed[p] = firstRound; hadGone[p] = (isHung -> 3 : closed) }

inline sendRound() { calls!round; asked = round; round++ }

inline receiveAnswer() {
    answers?message;
    if
    :: message >= CANCEL -> blocked = blocked & ~BIT(message - CANCEL)
    :: else -> answered = message
    fi;
    message = 0
}

/* The node may only be slow. Its clients then block again, which is outside this model. */
inline timeOut() {
#ifdef BUG_TIMEOUT_KEEPS_WAITS
    answered = asked
#else
    blocked = 0
#endif
}

inline serve(p, c) {
    CHECK(taker_was_there, !(hadGone[p] & BIT(c)));
    CHECK(served_once, !(served & BIT(c)));
    served = served | BIT(c);
    blocked = blocked & ~BIT(c)
}

inline append(p) {
    logged = logged | BIT(p);
    if
    :: blocked & 1 -> serve(p, 0)
    :: blocked == 2 -> serve(p, 1)
    :: else
    fi
}

#define isWaiting(p) (needed[p] && !(logged & BIT(p)))
#define isAdmitted(p) (isWaiting(p) && (!blocked || answered >= needed[p]))
#define isRoundDue (blocked && (isWaiting(0) && asked < needed[0] || isWaiting(1) && asked < needed[1]))
#define mayTimeOut (blocked && answered < asked)
#define STEP(condition, action) :: d_step { (condition) -> printf(#action); printf("\n"); action; skip }

init {
    do
    :: atomic {
        if
        STEP(!(closed & 1), close(0))
        STEP(!(closed & 2), close(1))
        STEP(!isHung, hang())
        STEP(!isHung && len(calls) > 0, receiveCall())
        STEP(!isHung, poll())
        STEP(!isHung && answerable, answer())
        STEP(!needed[0], arrive(0))
        STEP(!needed[1], arrive(1))
        STEP(isRoundDue, sendRound())
        STEP(len(answers) > 0, receiveAnswer())
        STEP(mayTimeOut, timeOut())
        STEP(isAdmitted(0), append(0))
        STEP(isAdmitted(1), append(1))
        STEP(true, skip)
        fi;
        /* The leader alone can always take a step toward a waiting push. */
        d_step {
            CHECK(push_is_logged, !isWaiting(0) && !isWaiting(1) || isAdmitted(0) || isAdmitted(1) || isRoundDue || mayTimeOut)
        }
    }
    od
}
