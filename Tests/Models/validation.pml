/* A read-only transaction across shards, as in docs/internals/spread.md. tools/model-check sets the BUG_ macros.
 *
 * Two owners have one key each. Up to four transactions write both keys: each freezes them one by one, commits, and then releases
 * them one by one. The reader's result must be a state that was committed at some time while it ran.
 */

#define ABSENT 0
#define BIT(n) (1 << (n))

byte stored[2], ghost[2];
byte version[2]; /* of the last write that left a value; a removal keeps it, as RemovedKeys does */
byte frozen;     /* bit set of keys */
bool isDecided;
byte writeCount;

byte seen[2], seenVersion[2];
byte peeked, validated; /* bit sets of keys */
short states;           /* bit set of the committed states since the reader began */

#define stateOf(values) BIT(values[0] * 3 + values[1])
#define WHEN(condition, action) if :: (condition) -> action :: else fi
#define CHECK(name, condition) name = (condition); assert(name)
bool read_is_atomic = 1;

inline freeze(k) { frozen = frozen | BIT(k) }

inline decide(first, second) { isDecided = true; writeCount++; ghost[0] = first; ghost[1] = second }

inline release(k) {
    stored[k] = ghost[k];
    WHEN(stored[k] != ABSENT, version[k] = writeCount);
    frozen = frozen & ~BIT(k);
    isDecided = frozen != 0
}

inline peek(k) { peeked = peeked | BIT(k); seen[k] = stored[k]; seenVersion[k] = version[k] }

#ifdef BUG_ABSENCE_UNCHECKED
#define stayedAbsent(k) (seen[k] == ABSENT)
#else
#define stayedAbsent(k) (seen[k] == ABSENT && version[k] == seenVersion[k])
#endif
#define isUnchanged(k) (stored[k] == ABSENT -> stayedAbsent(k) : version[k] == seenVersion[k])
#ifdef BUG_VALIDATION_OVERLAPS_PEEK
#define mayValidate(k) (peeked & BIT(k))
#else
#define mayValidate(k) (peeked == 3)
#endif
#ifdef BUG_FROZEN_KEY_READ
#define isServed(k) true
#else
#define isServed(k) (!(frozen & BIT(k)))
#endif

inline validate(k) { validated = validated | BIT(k) }

#define STEP(condition, action) :: d_step { (condition) -> printf(#action); printf("\n"); action; skip }
#define KEY_STEPS(k) \
    STEP(!isDecided && writeCount < 4 && !(frozen & BIT(k)), freeze(k)) \
    STEP(isDecided && (frozen & BIT(k)), release(k)) \
    STEP(isServed(k) && !(peeked & BIT(k)), peek(k)) \
    STEP(isServed(k) && mayValidate(k) && isUnchanged(k), validate(k))
#define canDecide (!isDecided && frozen == 3)

init {
    d_step { stored[0] = 1; ghost[0] = 1 }
    do
    :: atomic {
        if
        KEY_STEPS(0)
        KEY_STEPS(1)
        STEP(canDecide, decide(1, ABSENT))
        STEP(canDecide, decide(ABSENT, 1))
        STEP(canDecide, decide(2, 2))
        STEP(true, skip)
        fi;
        d_step {
            WHEN(peeked && validated != 3, states = states | stateOf(ghost));
            CHECK(read_is_atomic, validated != 3 || states & stateOf(seen))
        }
    }
    od
}
