-- Beyond the first 512 KiB of the heap, accesses pay for cache misses.
local function spread() if random(3) == 1 then return ('x'):rep(random(300000)) end end
local range = pick{4, 16, 64, 600}
local others = {true, false, {}, {}, pick, type, cjson.null, 0, -1 / (1 / 0), 1 / 0, 2 ^ 26, 2 ^ 31, -2 ^ 31, 2 ^ 53}
local makers = {
  function() return random(range) end, function() return random(range) end, function() return 'k' .. random(range) end,
  function() return random(-range, range) / 2 end, function() return pick(others) end, function() return {} end,
  function() return 2 ^ random(0, 32) end, function() return 2 ^ 52 + random(range) * 3255 end,
}
local function list(...) return {x = 1, [2] = 2, [5] = 5, y = 2, ...} end
local function legacy(...) return arg end
for _ = 1, 3 do
  local t = pick{{}, {1, 2, 3}, {1, nil, 3, nil, nil}, {a = 1, b = 2, c = 3}, list(unpack(others, 1, random(0, 9))),
    legacy(1, nil, 3), cjson.decode('[1,2,null,4,5]')}
  local kinds = {pick(makers), pick(makers)}
  local function key() return pick(kinds)() end
  local actions = {
    function() for i = 1, random(range) do t[key()] = i end end,
    function() for i = 1, random(range) do rawset(t, key(), i) end end,
    function() for _ = 1, random(range) do t[key()] = nil end end,
    function() for i = 1, random(range) do t[#t + 1] = i end end,
    function() for i = random(range), 1, -random(2) do t[i] = i end end,
    function() for i = random(range), random(range) do t[i] = nil end end,
    function() for k in pairs(t) do if random(3) > 1 then t[k] = nil end end end,
    function() for i = 31, 0, -1 do t[2 ^ i] = i end end,
    function() if #t < 5000 then table.insert(t, random(range), 1) return table.remove(t, 1) end end,
    function() return t[key()], t[nil], t[0 / 0], table.maxn(t), unpack(t, -1, 3) end,
    function() return next(t, key()) end,
    function() pick{t, string}[({0 / 0, '__index'})[random(3)]] = others end,
    function() return setmetatable({}, t)[1] end,
    function() spread() end,
  }
  spread()
  for _ = 1, 14 do note(#t, pcall(pick(actions))) end
  local order = {}
  for k, v in pairs(t) do order[#order + 1] = tostring(k) .. '=' .. tostring(v) end
  note(table.concat(order, ' '))
  results[#results + 1] = {map = t}
end
return results
