/* The shipped commands of docs/internals/spread.md. tools/model-check sets the bounds and the BUG_ macros.
 *
 * Shards are atomic replicated states. Each of the two keys has its own hash slot, and is a part of its own. Transaction 0 writes
 * both keys, and transaction 1 writes key 1. A write appends its number to the key's value, and its reply is the value before it.
 *
 * As in spread.pml, a message that was sent can be delivered at any later time and any number of times, and the leader may act on a
 * reply late or never. A transaction may abort for any reason.
 *
 * Not modeled: borrowed keys, moves, expiry, admission before apply.
 */

#define CHILD 2
#define BIT(n) (1 << (n))

mtype = { PREPARING, OPEN, ENDING };

typedef Loan {
    byte members;   /* bit set of transactions; `prepare` was sent for their keys */
    mtype phase;    /* the leader's volatile state; 0 unless in progress */
    byte answered;  /* volatile: the keys whose owners have answered this phase */
    byte base[2];   /* volatile: each key's value before the trial run */
    bool isOpen;    /* home ledger */
    bool isRecorded;
    byte committed; /* home ledger: bit set of transactions */
    bool hasCommit; /* `commit` was sent */
    byte outcome;   /* its transactions */
    byte oldest;    /* its oldest loan that may still be prepared */
    bool isVoided
}

Loan loan[LOANS + 1]; /* by ID, from 1 */
byte lastID, generation, generationFloor;
byte owner[2], frozen[2], stored[2];
byte idFloor[3], oldest[3], ended[3]; /* by shard; `ended` is a bit set of loans */
bool hasSplit, hasPlainWrite;

byte ghost[2]; /* the values in the order of the home shard's commits */
byte done;     /* bit set of transactions */
byte i, j;     /* scratch; 0 between steps */

#define uses(t, k) ((t) == 0 || (k) == 1)
#define writes(set, t, k) (((set) & BIT(t)) && uses(t, k))
#define keysOf(set) ((set) & 1 -> 3 : ((set) -> 2 : 0))
#define has(l, k) (keysOf(loan[l].members) & BIT(k))
#define appended(value, t) ((value) * 4 + (t) + 1)
#define held(l) (loan[l].phase == ENDING -> keysOf(loan[l].members) & ~loan[l].answered : (loan[l].phase -> keysOf(loan[l].members) : 0))
#define busyKeys (held(1) | held(LOANS - 1) | held(LOANS))
#define assigned(l) (loan[l].phase == PREPARING || loan[l].phase == OPEN -> loan[l].members : 0)
#define waiting (3 & ~done & ~assigned(1) & ~assigned(LOANS - 1) & ~assigned(LOANS))
#if LOANS > 3
#error "the macros cover at most 3 loans"
#endif

#define WHEN(condition, action) if :: (condition) -> action :: else fi
#define CHECK(name, condition) name = (condition); assert(name)
bool reply_is_serial = 1, reads_last_write = 1, nothing_frozen = 1;

/* Owners */

#ifdef BUG_PREPARE_IGNORES_END
#define accepts(s, l) true
#else
#define accepts(s, l) (l >= oldest[s] && !(ended[s] & BIT(l)))
#endif
#define canPrepare(l, k) (has(l, k) && !frozen[k] && l > idFloor[owner[k]] && accepts(owner[k], l))
#define canVote(l, k) (loan[l].phase == PREPARING && frozen[k] == l && !(loan[l].answered & BIT(k)))
#define canCommit(l, k) (has(l, k) && loan[l].hasCommit)

inline prepare(l, k) { frozen[k] = l }

inline vote(l, k) { loan[l].answered = loan[l].answered | BIT(k); loan[l].base[k] = stored[k] }

inline deliverCommit(l, k) {
    if
    :: frozen[k] == l ->
        frozen[k] = 0;
        WHEN(writes(loan[l].outcome, 0, k), stored[k] = appended(stored[k], 0));
        WHEN(writes(loan[l].outcome, 1, k), stored[k] = appended(stored[k], 1))
    :: else
    fi;
    ended[owner[k]] = ended[owner[k]] | BIT(l);
    WHEN(oldest[owner[k]] < loan[l].oldest, oldest[owner[k]] = loan[l].oldest);
    ended[owner[k]] = ended[owner[k]] & ~(BIT(oldest[owner[k]]) - 1);
    WHEN(loan[l].phase == ENDING, loan[l].answered = loan[l].answered | BIT(k));
    WHEN(loan[l].phase == ENDING && loan[l].answered == keysOf(loan[l].members), enter(l, 0))
}

inline plainWrite(k) { hasPlainWrite = true; stored[k] = appended(stored[k], 2); ghost[k] = appended(ghost[k], 2) }

#define canVoid(k) (frozen[k] && loan[frozen[k]].isVoided)
inline voidLoan(k) { frozen[k] = 0 }
inline voidFloor(k) { WHEN(idFloor[owner[k]] < generationFloor, idFloor[owner[k]] = generationFloor) }

inline split() {
    hasSplit = true;
    idFloor[CHILD] = idFloor[owner[1]];
#ifndef BUG_SPLIT_DROPS_ENDED
    oldest[CHILD] = oldest[owner[1]];
    ended[CHILD] = ended[owner[1]];
#endif
    owner[1] = CHILD
}

/* The home shard and its leader */

inline enter(l, next) { loan[l].phase = next; loan[l].answered = 0 }

#define canStart(set) (lastID < LOANS && ((set) & waiting) == (set) && !(keysOf(set) & busyKeys))
inline start(set) { lastID++; loan[lastID].members = set; enter(lastID, PREPARING) }

#define isPrepared(l) (loan[l].phase == PREPARING && loan[l].answered == keysOf(loan[l].members))
inline open(l) { loan[l].isOpen = true; loan[l].isRecorded = true; enter(l, OPEN) }

/* The owners try transaction 0 first, so it is a predecessor of transaction 1 in the same loan. */
#define follows(l, t) ((t) == 1 && (loan[l].members & 1))
#ifdef BUG_PREDECESSOR_IGNORED
#define permits(l, t) true
#else
#define permits(l, t) (!follows(l, t) || (loan[l].committed & 1))
#endif
#define canDecide(l, t) (loan[l].isOpen && (loan[l].members & ~done & BIT(t)) && permits(l, t))

inline decide(l, t) {
    loan[l].committed = loan[l].committed | BIT(t);
    done = done | BIT(t);
    for (j : 0 .. 1) {
        if
        :: uses(t, j) ->
            CHECK(reply_is_serial, ghost[j] == (follows(l, t) -> appended(loan[l].base[j], 0) : loan[l].base[j]));
            ghost[j] = appended(ghost[j], t)
        :: else
        fi
    }
}

#define isPreparing(l) (loan[l].phase == PREPARING)
/* Closes the loan, or gives it up before it is open. */
inline close(l) {
#ifndef BUG_COMMIT_PRECEDES_CLOSE
    loan[l].isOpen = false;
#endif
    enter(l, ENDING);
    loan[l].hasCommit = true;
    loan[l].outcome = loan[l].committed;
    loan[l].oldest = (isPreparing(1) -> 1 : (isPreparing(LOANS - 1) -> LOANS - 1 : (isPreparing(LOANS) -> LOANS : lastID + 1)))
}

#ifdef BUG_FORGET_OVERTAKES_COMMIT
#define canForget(l) (loan[l].isRecorded && !loan[l].isOpen)
#else
#define canForget(l) (loan[l].isRecorded && !loan[l].phase)
#endif
inline forget(l) { loan[l].isRecorded = false; loan[l].committed = 0 }

inline failOver() {
    generation++;
    generationFloor = lastID;
    for (i : 1 .. LOANS) { enter(i, 0) }
    for (i : 1 .. LOANS) {
#ifdef BUG_FAILOVER_ABORTS
        loan[i].committed = 0;
#endif
        WHEN(loan[i].isRecorded, close(i))
    }
}

inline sendVoid() {
    for (i : 1 .. lastID) { WHEN(!loan[i].isRecorded && !loan[i].phase, loan[i].isVoided = true) }
}

/* Properties */

inline check() {
    for (j : 0 .. 1) { CHECK(reads_last_write, frozen[j] || stored[j] == ghost[j]) }
}

/* From any state, one round without faults releases every key, and no late `prepare` can freeze it again. */
inline settle() {
    for (i : 1 .. LOANS) {
        WHEN(loan[i].phase == PREPARING || loan[i].phase == OPEN, close(i));
        for (j : 0 .. 1) { WHEN(loan[i].phase == ENDING && has(i, j), deliverCommit(i, j)) }
        WHEN(canForget(i), forget(i))
    }
    sendVoid();
    for (j : 0 .. 1) {
        WHEN(canVoid(j), voidLoan(j));
        voidFloor(j);
        for (i : 1 .. LOANS) { CHECK(nothing_frozen, !frozen[j] && !canPrepare(i, j)) }
    }
    skip
}

#define STEP(condition, action) :: d_step { (condition) -> printf(#action); printf("\n"); action; skip }
#define MESSAGE_STEPS(l, k) \
    STEP(canPrepare(l, k), prepare(l, k)) \
    STEP(canVote(l, k), vote(l, k)) \
    STEP(canCommit(l, k), deliverCommit(l, k))
#define KEY_STEPS(k) \
    STEP(!hasPlainWrite && !frozen[k], plainWrite(k)) \
    STEP(canVoid(k), voidLoan(k)) \
    STEP(idFloor[owner[k]] < generationFloor, voidFloor(k))
#define LOAN_STEPS(l) \
    MESSAGE_STEPS(l, 0) \
    MESSAGE_STEPS(l, 1) \
    STEP(isPrepared(l), open(l)) \
    STEP(canDecide(l, 0), decide(l, 0)) \
    STEP(canDecide(l, 1), decide(l, 1)) \
    STEP(loan[l].phase == PREPARING || loan[l].phase == OPEN, close(l)) \
    STEP(canForget(l), forget(l))

init {
    atomic {
        if :: owner[1] = 0 :: owner[1] = 1 fi;
        printf("owner of key 1: %d\n", owner[1])
    }
    do
    :: atomic {
        if
        KEY_STEPS(0)
        KEY_STEPS(1)
        STEP(canStart(1), start(1))
        STEP(canStart(2), start(2))
        STEP(canStart(3), start(3))
        LOAN_STEPS(1)
#if LOANS > 1
        LOAN_STEPS(2)
#endif
#if LOANS > 2
        LOAN_STEPS(3)
#endif
        STEP(generation < FAILOVERS, failOver())
        STEP(SPLITS && !hasSplit, split())
        STEP(true, settle())
        fi;
        d_step { sendVoid(); check(); i = 0; j = 0 }
    }
    od
}
