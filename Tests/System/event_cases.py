"""The cases in which test_events.py compares keyspace events with redis-server's.

A group is what is there before each of its cases, and the cases. Cases are separated by "|" or a new line, the commands of
one by ";". A command after "&" waits on another connection, and the next command serves it. No key is named `none` or `d`
at first.
"""

# What DUMP makes of the string "v".
DUMP = r'"\x00\x01v\n\x00\x91\x08\xce\xb2\x198\x8a\xce"'
FAR = 4_000_000_000

STRINGS = (f"SET s text; SET n 10; SET t 1 EXAT {FAR}; RPUSH l a", f"""
    SET d v | SET s v | SET s text | SET l v | SET t v | SET t v KEEPTTL | SET d v KEEPTTL
    SET d v NX | SET s v NX | SET d v XX | SET s v XX | SET s v GET | SET d v GET | SET l v GET | SET s v NX GET
    SET d v EX 100 | SET s v PX 100000 | SET t v EXAT {FAR} | SET d v PXAT {FAR}000 | SET s v NX EX 100 | SET d v EX 0
    SETNX d v | SETNX s v | SETEX d 100 v | SETEX s 100 v | PSETEX d 100000 v | GETSET d v | GETSET t v | GETSET l v
    MSET d 1 s 2 e 3 | MSET d 1 d 2 | MSETNX d 1 e 2 | MSETNX d 1 s 2 | MSETNX d 1 d 2
    GETDEL s | GETDEL none | GETDEL l
    GETEX s | GETEX s EX 100 | GETEX t PX 100000 | GETEX s EXAT {FAR} | GETEX t PXAT {FAR}000 | GETEX s EXAT 1 | GETEX t PXAT 1
    GETEX t PERSIST | GETEX s PERSIST | GETEX none EX 100
    INCR d | INCR n | INCR t | INCR s | DECR d | DECR n | INCRBY n 5 | INCRBY n 0 | DECRBY d 5 | DECRBY n 5
    INCRBY n 9223372036854775807 | INCRBYFLOAT d 1.5 | INCRBYFLOAT n 0 | INCRBYFLOAT t 1.5 | INCRBYFLOAT s 1
    APPEND d v | APPEND s v | APPEND s "" | APPEND d "" | APPEND l v
    SETRANGE d 2 v | SETRANGE s 0 t | SETRANGE s 9 v | SETRANGE s 1 "" | SETRANGE d 1 ""
    SET "" v | SET "a b\\r\\n\\x00\\xff" v
""")

BITS = ("SET s a; SET t b EX 1000; PFADD p a b; PFADD q c", """
    SETBIT d 7 1 | SETBIT d 7 0 | SETBIT s 0 1 | SETBIT s 1 1 | SETBIT s 100 0
    BITFIELD d SET u8 0 1 | BITFIELD d SET u8 0 0 | BITFIELD s SET u8 0 97 | BITFIELD s SET u8 0 1 INCRBY u8 0 1
    BITFIELD s INCRBY u8 0 0 | BITFIELD s GET u8 0 | BITFIELD none GET u8 0 | BITFIELD s SET u8 80 0
    BITFIELD s OVERFLOW FAIL INCRBY u8 0 200
    BITOP AND d s t | BITOP OR t s none | BITOP XOR s s s | BITOP NOT d s | BITOP AND d none | BITOP OR t none
    PFADD d a | PFADD d | PFADD p | PFADD p a | PFADD p z | PFADD s a
    PFMERGE d p q | PFMERGE p q | PFMERGE p p | PFMERGE p | PFMERGE d none | PFCOUNT p | PFCOUNT p q
""")

KEYS = (f"SET s v; SET t v EXAT {FAR}; RPUSH l a; HSET h f v; SADD m a; ZADD z 1 a; XADD x 1 f v", f"""
    DEL s | DEL none | DEL s none l h m z x t s | UNLINK l | UNLINK none | UNLINK t s
    EXPIRE s 100 | EXPIRE t 100 | EXPIRE none 100 | EXPIRE s 0 | EXPIRE l -1 | PEXPIRE h 100000 | PEXPIRE t -1
    EXPIREAT s {FAR} | EXPIREAT t {FAR} | EXPIREAT z 1 | PEXPIREAT x {FAR}000 | PEXPIREAT m 1
    EXPIRE s 100 NX | EXPIRE t 100 NX | EXPIRE s 100 XX | EXPIRE t 100 XX | EXPIRE t 100 GT | EXPIRE t 100 LT | EXPIRE t -1 GT
    PERSIST t | PERSIST s | PERSIST none
    RENAME s d | RENAME t d | RENAME l s | RENAME s t | RENAME s s | RENAME none d | RENAME x d
    RENAMENX h d | RENAMENX s l | RENAMENX s s
    COPY s d | COPY t d | COPY l s | COPY l s REPLACE | COPY z d REPLACE | COPY x d | COPY none d | COPY none s REPLACE
    RESTORE d 0 {DUMP} | RESTORE d 100000 {DUMP} | RESTORE s 0 {DUMP} | RESTORE l 0 {DUMP} REPLACE
    RESTORE d 1 {DUMP} ABSTTL | RESTORE s 1 {DUMP} ABSTTL REPLACE | RESTORE d 0 broken
    SORT l ALPHA STORE d | SORT m ALPHA STORE s | SORT l ALPHA STORE l | SORT none STORE d | SORT none STORE s
    SORT l ALPHA LIMIT 5 1 STORE t | SORT l ALPHA | SORT l STORE d
    FLUSHDB | FLUSHALL | TOUCH s
    FUNCTION LOAD "#!lua name=l\\nredis.register_function('f', function() end)"; FUNCTION DELETE l
    FUNCTION FLUSH | FUNCTION RESTORE broken
""")

HASHES = ("HSET h a 1 b text; HSET one a 1; SET s v", """
    HSET d f v | HSET h a 1 | HSET h a 2 c 3 | HSET s f v | HMSET d a 1 b 2 | HMSET h a 1
    HSETNX d f v | HSETNX h c v | HSETNX h a v
    HINCRBY d f 1 | HINCRBY h a 0 | HINCRBY h b 1 | HINCRBYFLOAT d f 1.5 | HINCRBYFLOAT h a 1.5 | HINCRBYFLOAT h b 1
    HDEL h a | HDEL h a b | HDEL h z | HDEL one a z | HDEL none a
""")

LISTS = ("RPUSH l a b a c; RPUSH one a; SET s v", """
    LPUSH d a b | LPUSH l a | RPUSH d a | RPUSH l a b | LPUSH s a | LPUSHX l a | LPUSHX none a | RPUSHX l a | RPUSHX none a
    LPOP l | LPOP one | LPOP l 2 | LPOP l 9 | LPOP l 0 | LPOP none | RPOP l | RPOP one | RPOP l 2 | RPOP l 4 | RPOP l 0
    LMPOP 2 none l LEFT | LMPOP 1 l RIGHT COUNT 2 | LMPOP 2 l one RIGHT COUNT 9 | LMPOP 1 none LEFT
    BLPOP none l 0 | BLPOP one 0 | BRPOP l 0 | BRPOP one l 0 | BLPOP none 0.001
    BLMPOP 0 2 none l LEFT COUNT 2 | BLMPOP 0 1 l RIGHT COUNT 9
    LMOVE l d LEFT LEFT | LMOVE l one LEFT RIGHT | LMOVE one l RIGHT LEFT | LMOVE one d RIGHT RIGHT | LMOVE l l LEFT RIGHT
    LMOVE one one LEFT RIGHT | LMOVE none d LEFT LEFT | LMOVE l s LEFT LEFT
    RPOPLPUSH l d | RPOPLPUSH one l | RPOPLPUSH one one | BRPOPLPUSH l d 0 | BRPOPLPUSH one l 0
    BLMOVE l d LEFT RIGHT 0 | BLMOVE one l RIGHT LEFT 0
    LINSERT l BEFORE b x | LINSERT l AFTER b x | LINSERT l AFTER z x | LINSERT none AFTER a x
    LSET l 0 x | LSET l 0 a | LSET l 9 x | LREM l 0 a | LREM l -1 a | LREM l 0 z | LREM one 1 a | LREM none 0 a
    LTRIM l 1 2 | LTRIM l 0 -1 | LTRIM l 9 10 | LTRIM none 0 1
""")

SETS = ("SADD m a b c; SADD o c x; SADD one a; SET s v", """
    SADD d a b | SADD m z | SADD m a | SADD m a z | SADD s a | SREM m a | SREM m z | SREM m a b c | SREM none a
    SPOP m | SPOP one | SPOP m 2 | SPOP m 3 | SPOP m 9 | SPOP m 0 | SPOP none
    SMOVE m d a | SMOVE m o a | SMOVE m o c | SMOVE one d a | SMOVE one m a | SMOVE m o z | SMOVE m m a | SMOVE none o a | SMOVE m s a
    SINTERSTORE d m o | SINTERSTORE s m o | SINTERSTORE m m o | SINTERSTORE d o one | SINTERSTORE s o one | SINTERSTORE s m none
    SUNIONSTORE d m o | SUNIONSTORE m m none | SUNIONSTORE d none | SUNIONSTORE s none
    SDIFFSTORE d m o | SDIFFSTORE s m none | SDIFFSTORE d m m | SDIFFSTORE m m m | SDIFFSTORE d m s
""")

SORTED_SETS = ("ZADD z 1 a 2 b 3 c; ZADD one 1 a; ZADD flat 0 x 0 y; SET s v", """
    ZADD d 1 a 2 b | ZADD z 5 a | ZADD z 1 a | ZADD z 1 a 4 e | ZADD s 1 a | ZADD z NX 5 a | ZADD z NX 5 e | ZADD z XX 5 a
    ZADD z XX 5 e | ZADD d XX 1 a | ZADD z GT 0 a | ZADD z GT CH 5 a | ZADD z LT 0 a | ZADD z LT 5 a
    ZADD z INCR 1 a | ZADD d INCR 1 a | ZADD z INCR 0 a | ZADD z NX INCR 1 a | ZADD d XX INCR 1 a
    ZINCRBY z 1 a | ZINCRBY d 1 a | ZINCRBY z 0 a | ZINCRBY z 0 e
    ZREM z a | ZREM z e | ZREM z a b c | ZREM none a
    ZREMRANGEBYRANK z 0 0 | ZREMRANGEBYRANK z 0 -1 | ZREMRANGEBYRANK z 5 6
    ZREMRANGEBYSCORE z 1 2 | ZREMRANGEBYSCORE z -inf +inf | ZREMRANGEBYSCORE z 5 6
    ZREMRANGEBYLEX flat [x [x | ZREMRANGEBYLEX flat - + | ZREMRANGEBYLEX flat [a [b
    ZPOPMIN z | ZPOPMIN z 2 | ZPOPMIN z 9 | ZPOPMIN z 0 | ZPOPMIN none | ZPOPMAX z | ZPOPMAX one | ZPOPMAX z 3
    ZMPOP 2 none z MIN | ZMPOP 1 z MAX COUNT 9 | ZMPOP 1 none MIN
    BZPOPMIN none z 0 | BZPOPMIN one 0 | BZPOPMAX z 0 | BZPOPMAX one 0 | BZMPOP 0 1 z MIN COUNT 2 | BZMPOP 0 1 z MAX COUNT 9
    ZUNIONSTORE d 2 z one | ZUNIONSTORE z 2 z none | ZUNIONSTORE d 1 none | ZUNIONSTORE s 1 none
    ZINTERSTORE d 2 z one | ZINTERSTORE s 2 z one WEIGHTS 1 2 | ZINTERSTORE d 2 z flat | ZINTERSTORE z 2 z flat
    ZDIFFSTORE d 2 z one | ZDIFFSTORE s 1 z | ZDIFFSTORE d 2 one z | ZDIFFSTORE s 2 one z
    ZRANGESTORE d z 0 1 | ZRANGESTORE s z 1 2 BYSCORE | ZRANGESTORE z z 0 0 | ZRANGESTORE d z 5 6 | ZRANGESTORE s z 5 6
    ZRANGESTORE s none 0 1 | ZRANGESTORE d none 0 1
""")

PLACES = ("GEOADD g 13 52 a 13.1 52 b; SET s v", """
    GEOADD d 1 2 a | GEOADD g 1 2 a | GEOADD g 13 52 a | GEOADD g NX 1 2 a | GEOADD g XX CH 1 2 a | GEOADD d XX 1 2 a
    GEOSEARCHSTORE d g FROMMEMBER a BYRADIUS 50 km | GEOSEARCHSTORE s g FROMLONLAT 13 52 BYBOX 50 50 km STOREDIST
    GEOSEARCHSTORE d g FROMLONLAT 0 0 BYRADIUS 1 km | GEOSEARCHSTORE s g FROMLONLAT 0 0 BYRADIUS 1 km
    GEOSEARCHSTORE s none FROMLONLAT 0 0 BYRADIUS 1 km
    GEORADIUS g 13 52 50 km | GEORADIUS g 13 52 50 km STORE d | GEORADIUS g 13 52 50 km STOREDIST s
    GEORADIUS g 0 0 1 km STORE s | GEORADIUS g 0 0 1 km STORE d | GEORADIUS none 0 0 1 km STORE s
    GEORADIUSBYMEMBER g a 50 km | GEORADIUSBYMEMBER g a 50 km STORE d | GEORADIUSBYMEMBER g a 50 km STOREDIST g
""")

STREAMS = ("XADD x 1 f v; XADD x 2 f v; XADD x 3 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g old COUNT 1 STREAMS x >", """
    XADD d * f v | XADD x * f v | XADD x 1 f v | XADD d NOMKSTREAM * f v | XADD x NOMKSTREAM * f v
    XADD x MAXLEN 2 * f v | XADD x MAXLEN 9 * f v | XADD x MAXLEN ~ 2 * f v | XADD x MINID 3 * f v | XADD d MAXLEN 0 * f v
    XTRIM x MAXLEN 1 | XTRIM x MAXLEN 0 | XTRIM x MAXLEN 9 | XTRIM x MAXLEN ~ 1 | XTRIM x MINID 2 | XTRIM none MAXLEN 0
    XDEL x 1 | XDEL x 1 2 3 | XDEL x 9 | XDEL none 1 | XSETID x 9 | XSETID x 3 | XSETID x 1 | XSETID x 9 ENTRIESADDED 7
    XGROUP CREATE x h $ | XGROUP CREATE x g $ | XGROUP CREATE d g $ MKSTREAM | XGROUP CREATE none g $
    XGROUP SETID x g 0 | XGROUP SETID x g 1 | XGROUP SETID x h 0 | XGROUP DESTROY x g | XGROUP DESTROY x h
    XGROUP CREATECONSUMER x g young | XGROUP CREATECONSUMER x g old | XGROUP DELCONSUMER x g old | XGROUP DELCONSUMER x g young
    XREADGROUP GROUP g old STREAMS x > | XREADGROUP GROUP g young STREAMS x > | XREADGROUP GROUP g young NOACK STREAMS x >
    XREADGROUP GROUP g young STREAMS x 0 | XREADGROUP GROUP g old STREAMS x 0
    XACK x g 1 | XACK x g 9
    XCLAIM x g old 0 1 | XCLAIM x g young 0 1 | XCLAIM x g young 0 2 FORCE JUSTID
    XAUTOCLAIM x g old 0 0 | XAUTOCLAIM x g young 0 0
""")

TOGETHER = ("SET s v; RPUSH l a", """
    MULTI; SET d 1; INCR d; LPOP l; EXPIRE s 100; DEL d; EXEC | MULTI; SET d 1; DISCARD | MULTI; INCR s; SET d 1; EXEC
    MULTI; SET d 1; FLUSHDB; SET d 2; EXEC | MULTI; BLPOP l 0; BLPOP l 0; EXEC | WATCH s; SET s w; MULTI; SET d 1; EXEC
    MULTI; SET d 1; RENAME d e; SET d 2; SET d 2; EXEC | MULTI; SET d 1; SET d; EXEC
    EVAL "redis.call('SET', KEYS[1], 1) redis.call('INCR', KEYS[1]) redis.call('RPOP', KEYS[2])" 2 d l
    EVAL "redis.call('SET', KEYS[1], 1) redis.call('INCR', KEYS[2]) redis.call('DEL', KEYS[1])" 2 d s
    EVAL "redis.pcall('INCR', KEYS[1]) redis.call('HSET', 'undeclared', 'f', 'v')" 1 s
    MULTI; DEL s; EVAL "redis.call('SADD', KEYS[1], 1)" 1 s; SPOP s; EXEC
    FUNCTION LOAD REPLACE "#!lua name=l\\nredis.register_function('f', function(k) redis.call('DEL', k[1]) end)"; FCALL f 1 s
    SELECT 5; SET d v; DEL d; SELECT 0
""")

SERVED = ("RPUSH l a; XGROUP CREATE x g $ MKSTREAM; XGROUP CREATECONSUMER x g c", """
    & BLPOP d 0; RPUSH d a | & BLPOP e d 0; LPUSH d a b | & BRPOP d 0; RPUSH d a b | & BLMPOP 0 1 d RIGHT COUNT 2; RPUSH d a b
    & BLMOVE d e LEFT RIGHT 0; RPUSH d a | & BLMOVE d l RIGHT LEFT 0; RPUSH d a b | & BRPOPLPUSH d e 0; RPUSH d a
    & BLPOP d 0; RENAME l d | & BLPOP d 0; LMOVE l d LEFT LEFT
    & BZPOPMIN d 0; ZADD d 1 a | & BZPOPMAX d 0; ZADD d 1 a 2 b | & BZMPOP 0 1 d MIN COUNT 2; ZADD d 1 a 2 b
    & XREAD BLOCK 0 STREAMS x $; XADD x * f v | & XREADGROUP GROUP g c BLOCK 0 STREAMS x >; XADD x * f v
    & BLPOP d 0; EVAL "redis.call('RPUSH', 'd', 'a') redis.call('RPUSH', 'd', 'b')" 1 d
""")

WRITES = {"strings": STRINGS, "bits": BITS, "keys": KEYS, "hashes": HASHES, "lists": LISTS, "sets": SETS,
          "sorted sets": SORTED_SETS, "places": PLACES, "streams": STREAMS, "MULTI and scripts": TOGETHER,
          "served clients": SERVED}

# The commands that write and never have an event.
SILENT = {"flushall", "flushdb", "xack", "function|load", "function|delete", "function|flush", "function|restore"}

MISSES = ("SET s v; SADD m a; ZADD z 1 a; RPUSH l 1", """
    GET none | GET s | GET m | MGET none s d none | STRLEN none | GETRANGE none 0 1 | SUBSTR none 0 1 | LCS none d
    GETBIT none 0 | BITCOUNT none | BITPOS none 1 | BITFIELD_RO none GET u8 0 | PFCOUNT none | PFCOUNT none d
    EXISTS none s | TYPE none | TTL none | PTTL none | EXPIRETIME none | PEXPIRETIME none | TOUCH none | DUMP none
    OBJECT ENCODING none | MEMORY USAGE none | SORT_RO none | KEYS none | SCAN 0
    HGET none f | HMGET none f g | HGETALL none | HKEYS none | HVALS none | HLEN none | HEXISTS none f | HSTRLEN none f
    HRANDFIELD none | HSCAN none 0 | LLEN none | LINDEX none 0 | LRANGE none 0 1 | LPOS none a
    SCARD none | SMEMBERS none | SISMEMBER none a | SISMEMBER m z | SMISMEMBER none a | SRANDMEMBER none | SSCAN none 0
    SUNION m none | SINTER m none | SDIFF m none | SINTERCARD 2 m none
    ZCARD none | ZSCORE none a | ZMSCORE none a | ZRANK none a | ZREVRANK none a | ZCOUNT none 0 1 | ZLEXCOUNT none - +
    ZRANGE none 0 1 | ZREVRANGE none 0 1 | ZRANGEBYSCORE none 0 1 | ZRANGEBYLEX none - + | ZRANDMEMBER none | ZSCAN none 0
    ZUNION 2 z none | ZINTER 2 z none | ZDIFF 2 z none | ZINTERCARD 2 z none
    GEOPOS none a | GEOHASH none a | GEODIST none a b | GEOSEARCH none FROMLONLAT 0 0 BYRADIUS 1 km
    XLEN none | XRANGE none - + | XREVRANGE none + - | XINFO STREAM none | XPENDING none g
    MULTI; GET none; SET d v; GET d; EXEC | MULTI; GET none; EXEC
    EVAL "return redis.call('GET', KEYS[1])" 1 none | EVAL_RO "return redis.call('GET', KEYS[1])" 1 none
    SET d v | SETNX d v | INCR d | APPEND d v | DEL none | EXPIRE none 1 | LPOP none | HSET d f v | HDEL none f | SADD d a
    GETSET d v | SET d v GET | GETDEL none | GETEX none | COPY none d | BITOP OR d s none | PFMERGE d none
    SUNIONSTORE d m none | ZUNIONSTORE d 2 z none | ZRANGESTORE d none 0 1 | SORT none STORE d
""")

# One event or more of each class, for the letters of the setting.
EACH_CLASS = ("", "SET s v; DEL s; HSET h f v; RPUSH l a; SADD m a; ZADD z 1 a; XADD x 1 f v; GET none")
