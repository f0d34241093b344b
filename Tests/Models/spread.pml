/* The loans, moves and backups of docs/internals/spread.md. tools/model-check sets the bounds and the BUG_ macros.
 *
 * Shards are atomic replicated states. Each key has its own hash slot, and a window is one slot wide.
 *
 * A message that was sent can be delivered at any later time, any number of times, one key at a time. The leader may
 * act on a reply late or never. That covers loss, duplication and an owner's failover. It also covers a deposed home
 * leader: its steps at the home shard are refused, and it could have sent the others before it was deposed.
 *
 * One arbitrary key, `watched`, has data. A write makes all its other copies STALE, so writes need no bound.
 *
 * Not modeled: expiry, WATCH, scripts, admission before apply, scans in pages, recovery from an outdated replica.
 */

#define HOME 0
#define OWNER 1
#define CHILD 2
#define SHARDS 3
#define VERSIONS (1 + CHANGES * (KEYS + 1))

mtype = { ABSENT, FRESH, STALE, UNCHANGED };    /* values */
mtype = { AT_HOME, SPREAD, TO_HOME, TO_OWNER }; /* a key's rule */
mtype = { LENDING, TAKEN, RETURNING };          /* a loan in progress */

typedef Loan {
    byte keys;        /* bit set; `lend` was sent for these */
    mtype phase;      /* the leader's volatile state; 0 unless in progress */
    byte answered;    /* volatile: the keys whose owners have answered this phase */
    mtype lent;       /* volatile: the value that `read` returned */
    bool isOpen;      /* home ledger */
    bool isChanged;   /* home ledger: the value differs from the owner's */
    bool staysHome;   /* home ledger: the decision of `close` */
    mtype returned;   /* the value in `return`; 0 until it is sent */
    byte needsRules;  /* the version in `return` */
    bool isVoided     /* some `void` covers this ID and does not list it */
}

Loan loan[LOANS + 1]; /* by ID, from 1 */
byte lastID, epoch, epochFloor;
byte borrowed[KEYS];  /* the home ledger: a loan's ID, or 0 */
byte frozen[KEYS];    /* the owners' ledgers */
byte owner[KEYS], idFloor[SHARDS], applied[SHARDS];
mtype stored[SHARDS] = ABSENT;
bool hasSplit;

/* The metadata. */
mtype rules[VERSIONS * KEYS];
byte latest, window, changes;
bool isMoving, isReversed;
bool isScanned;       /* a proposal of the next window was sent */

/* The backup. */
bool isHeld, hasHomeSlot, hasKeySlot, wasAbsent, isTorn;
byte heldEpoch, heldID, heldRules, copies;

byte watched;
mtype ghost = ABSENT;
byte i, j, n; /* scratch; 0 between steps */

#define BIT(k) (1 << (k))
#define LAST (KEYS - 1)
#define has(l, k) (loan[l].keys & BIT(k))
#define rule(v, k) rules[(v) * KEYS + (k)]
#define ruleAt(s, k) rule(applied[s], k)
#define goesHome(k) (ruleAt(HOME, k) == AT_HOME || ruleAt(HOME, k) == TO_HOME)
#define isLocal(k) (owner[k] == HOME || ruleAt(HOME, k) == AT_HOME)
#define homeServes(k) (borrowed[k] -> loan[borrowed[k]].isOpen : isLocal(k))
#define ownerServes(k) (owner[k] != HOME && !frozen[k] && ruleAt(owner[k], k) == SPREAD)
#define inLedger(l) (borrowed[0] == l || borrowed[LAST] == l)
#define ledgerKeys ((borrowed[0] -> 1 : 0) | (borrowed[LAST] -> BIT(LAST) : 0))
#define localKeys ((isLocal(0) -> 1 : 0) | (isLocal(LAST) -> BIT(LAST) : 0))
#define keysInProgress(l) (loan[l].phase -> loan[l].keys : 0)
#define busyKeys (keysInProgress(1) | keysInProgress(LOANS - 1) | keysInProgress(LOANS))
#define lends(s) (owner[0] == s && frozen[0] || owner[LAST] == s && frozen[LAST])
#if KEYS > 2 || LOANS > 3
#error "the macros cover at most 2 keys and 3 loans"
#endif

#define WHEN(condition, action) if :: (condition) -> action :: else fi
/* Spin prints the name with a failed assertion. */
#define CHECK(name, condition) name = (condition); assert(name)
bool one_custodian = 1, reads_last_write = 1, stored_once = 1, backup_is_whole = 1, nothing_frozen = 1;

/* Clients */

inline outdate(copy) { WHEN(copy == FRESH, copy = STALE) }

inline write(value) {
    for (i : 0 .. SHARDS - 1) { outdate(stored[i]) }
    for (i : 1 .. LOANS) { outdate(loan[i].lent); outdate(loan[i].returned) }
    ghost = value;
    if
    :: homeServes(watched) ->
        stored[HOME] = value;
        /* The request may have written other shards' keys too. */
        WHEN(borrowed[watched], loan[borrowed[watched]].isChanged = true; isTorn = isHeld)
    :: else -> stored[owner[watched]] = value
    fi
}

/* Owners */

#define canLend(l, k) (has(l, k) && !frozen[k] && l > idFloor[owner[k]])
#define canRead(l, k) (loan[l].phase == LENDING && frozen[k] == l && !(loan[l].answered & BIT(k)))
#ifdef BUG_RETURN_IGNORES_RULES
#define canReturn(l, k) (has(l, k) && loan[l].returned)
#else
#define canReturn(l, k) (has(l, k) && loan[l].returned && applied[owner[k]] >= loan[l].needsRules)
#endif

inline raiseFloor(s, id) { WHEN(idFloor[s] < id, idFloor[s] = id) }

inline read(l, k) {
    loan[l].answered = loan[l].answered | BIT(k);
    WHEN(k == watched, loan[l].lent = stored[owner[k]])
}

inline deliverReturn(l, k) {
    if
    :: frozen[k] == l ->
        frozen[k] = 0;
        WHEN(k == watched && loan[l].returned != UNCHANGED, stored[owner[k]] = loan[l].returned)
    :: else
    fi;
    raiseFloor(owner[k], l);
    WHEN(loan[l].phase == RETURNING, loan[l].answered = loan[l].answered | BIT(k));
    WHEN(loan[l].phase == RETURNING && loan[l].answered == loan[l].keys, enter(l, 0))
}

/* The two effects of `void` are separate steps, which covers delayed ones with fewer IDs. */
#define canVoid(k) (frozen[k] && loan[frozen[k]].isVoided)

inline voidFloor(k) {
#ifdef BUG_VOID_KEEPS_FLOOR
    skip
#else
    raiseFloor(owner[k], epochFloor)
#endif
}

/* The home shard and its leader */

inline enter(l, next) { loan[l].phase = next; loan[l].answered = 0; loan[l].lent = 0 }

/* Loans start for no reason, which covers both requests and the mover. */
#define canStart(set) (lastID < LOANS && !((set) & (busyKeys | localKeys)))
inline start(set) { lastID++; loan[lastID].keys = set; enter(lastID, LENDING) }

inline abandon(l) { enter(l, RETURNING); loan[l].returned = UNCHANGED }

#define isLent(l) (loan[l].phase == LENDING && loan[l].answered == loan[l].keys)
#ifdef BUG_TAKE_OVERTAKES_FORGET
#define canTake(l) isLent(l)
#else
#define canTake(l) (isLent(l) && !(loan[l].keys & ledgerKeys))
#endif

inline take(l) {
    for (j : 0 .. LAST) { WHEN(has(l, j), borrowed[j] = l) }
    if
    :: !has(l, watched)
    :: has(l, watched) && loan[l].lent != ABSENT -> stored[HOME] = loan[l].lent
    :: else ->
        /* A value at home stays, whatever the rules say by now, and the owner lacks it. */
#ifdef BUG_TAKE_KEEPS_ONLY_MOVING
        WHEN(ruleAt(HOME, watched) == AT_HOME || ruleAt(HOME, watched) == SPREAD, stored[HOME] = ABSENT);
#endif
#ifdef BUG_RETURNS_ONLY_WRITTEN
        skip
#else
        loan[l].isChanged = (stored[HOME] != ABSENT)
#endif
    fi;
    loan[l].isOpen = true;
    enter(l, TAKEN)
}

/* Includes `read`: the keys are frozen, so every leader reads the same. */
inline close(l) {
    loan[l].staysHome = has(l, watched) && goesHome(watched);
    loan[l].returned = (loan[l].staysHome -> ABSENT : (loan[l].isChanged -> stored[HOME] : UNCHANGED));
    loan[l].needsRules = applied[HOME];
    loan[l].isOpen = false;
    loan[l].isChanged = false;
    enter(l, RETURNING)
}

#define canForget(l) (inLedger(l) && !loan[l].phase)
inline forget(l) {
#ifdef BUG_FORGET_DECIDES_AGAIN
    loan[l].staysHome = goesHome(watched);
#endif
    WHEN(borrowed[watched] == l && !loan[l].staysHome, stored[HOME] = ABSENT);
    loan[l].staysHome = false;
    for (j : 0 .. LAST) { WHEN(borrowed[j] == l, borrowed[j] = 0) }
}

inline failOver() {
    epoch++;
    epochFloor = lastID;
    for (i : 1 .. LOANS) {
        if
        :: loan[i].isOpen ->
            close(i);
#ifdef BUG_ABANDONS_UNKNOWN_TAKE
            abandon(i);
#endif
        :: else -> enter(i, (inLedger(i) -> RETURNING : 0))
        fi
    }
}

inline sendVoid() {
    for (i : 1 .. lastID) {
#ifdef BUG_VOID_LISTS_ONLY_LEDGER
        WHEN(!inLedger(i), loan[i].isVoided = true)
#else
        WHEN(!inLedger(i) && !loan[i].phase, loan[i].isVoided = true)
#endif
    }
}

/* Splits: the last key's slot leaves its shard, which may be the home shard. */

inline split() {
    n = owner[LAST];
    hasSplit = true;
    owner[LAST] = CHILD;
    applied[CHILD] = applied[n];
#ifndef BUG_SPLIT_DROPS_FLOOR
    idFloor[CHILD] = idFloor[n];
#endif
#ifdef BUG_SPLIT_KEEPS_MOVING
    j = (ruleAt(HOME, LAST) == SPREAD);
#else
    j = !goesHome(LAST);
#endif
    WHEN(watched == LAST && (n != HOME || j), stored[CHILD] = stored[n]; stored[n] = ABSENT)
}

/* Moves */

inline nextVersion() {
    for (j : 0 .. LAST) { rule(latest + 1, j) = rule(latest, j) }
    latest++;
    isScanned = false
}

inline turnWindow() {
    n = rule(latest, window);
    rule(latest, window) = (n == AT_HOME || n == TO_HOME -> TO_OWNER : TO_HOME)
}

/* Starts a move, or cancels the one in progress. */
inline changeRules() {
    changes++;
    nextVersion();
    isReversed = isMoving && !isReversed;
    isMoving = true;
    turnWindow()
}

#define source (goesHome(window) -> owner[window] : HOME)
#ifdef BUG_SCAN_IGNORES_LOANS
#define sourceIsIdle true
#else
#define sourceIsIdle (source == HOME -> !ledgerKeys : !lends(source))
#endif
#ifdef BUG_SCAN_IGNORES_RULES
#define sourceHasRules true
#else
#define sourceHasRules (applied[source] == latest)
#endif
#define scanFindsNothing (isMoving && applied[HOME] == latest && sourceHasRules && sourceIsIdle && \
    (window != watched || owner[window] == HOME || stored[source] == ABSENT))

inline advanceWindow() {
    nextVersion();
    rule(latest, window) = (rule(latest, window) == TO_HOME -> AT_HOME : SPREAD);
    if
    :: window == (isReversed -> 0 : LAST) -> isMoving = false; isReversed = false; window = 0
    :: else -> window = (isReversed -> window - 1 : window + 1); turnWindow()
    fi
}

/* Backups. A hold may expire at once, so only its replies matter. The snapshots cover each slot once. */

#ifdef BUG_HOLD_IGNORES_LEDGER
#define canHold (!busyKeys)
#else
#define canHold (!busyKeys && !ledgerKeys)
#endif
#define replyIsEqual (heldEpoch == epoch && heldID == lastID && heldRules == applied[HOME])

inline hold() { isHeld = true; heldEpoch = epoch; heldID = lastID; heldRules = applied[HOME] }

inline snapshot(s) {
    hasHomeSlot = hasHomeSlot || s == HOME;
    hasKeySlot = hasKeySlot || s == owner[watched];
    isTorn = isTorn || stored[s] == STALE;
    WHEN(stored[s] != ABSENT, copies++)
}

/* The reply only grows, so a backup can be discarded as soon as it differs. */
inline discardBackup() {
    isHeld = false; hasHomeSlot = false; hasKeySlot = false; isTorn = false;
    heldEpoch = 0; heldID = 0; heldRules = 0; copies = 0
}

/* Properties */

inline check() {
    for (j : 0 .. LAST) { CHECK(one_custodian, !(homeServes(j) && ownerServes(j))) }
    CHECK(reads_last_write, !homeServes(watched) || stored[HOME] == ghost);
    CHECK(reads_last_write, !ownerServes(watched) || stored[owner[watched]] == ghost);
    n = (stored[HOME] != ABSENT) + (stored[OWNER] != ABSENT) + (stored[CHILD] != ABSENT);
    CHECK(stored_once, borrowed[watched] ||
        n == (ghost != ABSENT) && (stored[HOME] == ghost || stored[owner[watched]] == ghost));
    WHEN(!replyIsEqual, discardBackup());
    wasAbsent = isHeld && (wasAbsent || ghost == ABSENT);
    CHECK(backup_is_whole,
        !(hasHomeSlot && hasKeySlot && canHold) || !isTorn && (copies == 1 || copies == 0 && wasAbsent))
}

/* From any state, one round without faults releases every key, and no late `lend` can freeze it again. */
inline settle() {
    applied[HOME] = latest;
    for (j : 0 .. LAST) { applied[owner[j]] = latest }
    for (i : 1 .. LOANS) {
        WHEN(loan[i].phase == LENDING, abandon(i));
        WHEN(loan[i].phase == TAKEN, close(i));
        for (j : 0 .. LAST) { WHEN(loan[i].phase == RETURNING && canReturn(i, j), deliverReturn(i, j)) }
        WHEN(canForget(i), forget(i))
    }
    sendVoid();
    for (j : 0 .. LAST) {
        WHEN(canVoid(j), frozen[j] = 0);
        voidFloor(j);
        for (i : 1 .. LOANS) { CHECK(nothing_frozen, !frozen[j] && !borrowed[j] && !canLend(i, j)) }
    }
    skip
}

#define STEP(condition, action) :: d_step { (condition) -> printf(#action); printf("\n"); action; skip }
#define MESSAGE_STEPS(l, k) \
    STEP(canLend(l, k), lend(l, k)) \
    STEP(canRead(l, k), read(l, k)) \
    STEP(canReturn(l, k), deliverReturn(l, k))
/* Applying several versions with no other step between them is the same as skipping. */
#define KEY_STEPS(k) \
    STEP(canStart(BIT(k)), start(BIT(k))) \
    STEP(canVoid(k), voidLoan(k)) \
    STEP(idFloor[owner[k]] < epochFloor, voidFloor(k)) \
    STEP(applied[owner[k]] < latest, applyRules(owner[k]))
#if KEYS == 2
#define WITH_TWO_KEYS(steps) steps
#else
#define WITH_TWO_KEYS(steps)
#endif
#define LOAN_STEPS(l) \
    MESSAGE_STEPS(l, 0) \
    WITH_TWO_KEYS(MESSAGE_STEPS(l, 1)) \
    STEP(loan[l].phase == LENDING, abandon(l)) \
    STEP(canTake(l), take(l)) \
    STEP(loan[l].phase == TAKEN, close(l)) \
    STEP(canForget(l), forget(l))

inline lend(l, k) { frozen[k] = l }
inline voidLoan(k) { frozen[k] = 0 }
inline applyRules(s) { applied[s]++ }
inline scan() { isScanned = true }

init {
    atomic {
        if :: watched = 0 :: watched = LAST fi;
        if :: rules[0] = SPREAD :: CHANGES -> rules[0] = AT_HOME fi;
        rules[LAST] = rules[0];
        owner[0] = OWNER;
        if :: owner[LAST] = OWNER :: SPLITS -> owner[LAST] = HOME fi;
        printf("watched key: %d, spread: %d, owner of the last slot: %d\n", watched, rules[0] == SPREAD, owner[LAST])
    }
    do
    :: atomic {
        if
        STEP(homeServes(watched) || ownerServes(watched), write(FRESH))
        STEP(homeServes(watched) || ownerServes(watched), write(ABSENT))
        KEY_STEPS(0)
        WITH_TWO_KEYS(KEY_STEPS(1) STEP(canStart(3), start(3)))
        LOAN_STEPS(1)
#if LOANS > 1
        LOAN_STEPS(2)
#endif
#if LOANS > 2
        LOAN_STEPS(3)
#endif
        STEP(epoch < FAILOVERS, failOver())
        STEP(SPLITS && !hasSplit, split())
        STEP(changes < CHANGES, changeRules())
        STEP(applied[HOME] < latest, applyRules(HOME))
        STEP(!isScanned && scanFindsNothing, scan())
        STEP(isScanned, advanceWindow())
        STEP(BACKUPS && !isHeld && canHold, hold())
        STEP(isHeld && !hasHomeSlot, snapshot(HOME))
        STEP(isHeld && !hasKeySlot, snapshot(owner[watched]))
        STEP(true, settle())
        fi;
        d_step { sendVoid(); check(); i = 0; j = 0; n = 0 }
    }
    od
}
