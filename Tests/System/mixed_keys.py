"""Scripts that generate the keys ARGV[1] to ARGV[2]. A third of them expire after ARGV[3]."""

# 80 % short strings, 20 % hashes and collections of two to four elements, and a few streams with groups.
FILL = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
    local key, kind = 'key:' .. n, n % 20
    if n % 1000 == 0 then
        for i = 1, 5 do redis.call('XADD', key, i .. '-1', 'n', n, 'field' .. i % 2, '') end
        redis.call('XGROUP', 'CREATE', key, 'group', 0)
        redis.call('XREADGROUP', 'GROUP', 'group', 'worker', 'COUNT', 3, 'STREAMS', key, '>')
        redis.call('XACK', key, 'group', '1-1')
        redis.call('XDEL', key, '2-1')
    elseif kind == 1 then redis.call('HSET', key, 'a', n, 'b', 'text')
    elseif kind == 2 then redis.call('RPUSH', key, n, '', 'text', n)
    elseif kind == 3 then redis.call('SADD', key, n, 'text')
    elseif kind == 4 then redis.call('ZADD', key, n / 8, 'a', '-inf', n)
    elseif kind == 5 then redis.call('SET', key, -n)
    else redis.call('SET', key, 'value ' .. n) end
    if n % 3 == 0 then redis.call('PEXPIREAT', key, ARGV[3] + n) end
end
"""
# Equal shares of strings of about 200 bytes, and of hashes, lists, sets and sorted sets with ten elements.
FILL_COLLECTIONS = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
    local key, kind, members, scored = 'key:' .. n, n % 5, {}, {}
    for i = 1, 10 do
        members[i] = 'member:' .. redis.sha1hex(n * 10 + i):sub(1, 12)
        scored[2 * i - 1], scored[2 * i] = n + i, members[i]
    end
    if kind == 0 then redis.call('SET', key, table.concat(members, ' '))
    elseif kind == 1 then redis.call('HSET', key, unpack(scored))
    elseif kind == 2 then redis.call('RPUSH', key, unpack(members))
    elseif kind == 3 then redis.call('SADD', key, unpack(members))
    else redis.call('ZADD', key, unpack(scored)) end
    if n % 3 == 0 then redis.call('PEXPIREAT', key, ARGV[3] + n) end
end
"""
