-- Precedes each other random-*.lua. Any edit, even to a comment, changes the digests in LuaEngineTests.swift.
local random, results = math.random, {}
local function pick(list) return list[random(#list)] end
local function join(list, most)
  local parts = {}
  for i = 1, random(0, most) do parts[i] = pick(list) end
  return table.concat(parts)
end
-- Records the values, and the size of the heap.
local function note(...)
  local values = {...}
  for i = 1, select('#', ...) do
    local value = values[i]
    values[i] = type(value) == 'number' and string.format('%.17g', value) or tostring(value)
  end
  results[#results + 1] = table.concat(values, ',') .. '@' .. collectgarbage('count')
end
