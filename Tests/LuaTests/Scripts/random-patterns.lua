local bytes = {'a', 'a', 'a', 'b', 'b', 'c', '1', ' ', '(', ')', ']', '-', '%', '^', '$', 'Z', '\0', '\200', '\n'}
local valid = {
  'a', 'b', 'ab', '.', 'a*', 'a+', 'a-', 'a?', 'b?', '.?', '.*', '.-', '.+', '%a', '%a+', '%A*', '%d?', '%s-', '%w*',
  '%p', '%z', '%l+', '%U', '%x*', '%c?', '%%', '%(?', '[ab]', '[^a]*', '[a-c]+', '[%d%sa]-', '[]a]?', '[^%]b-]+', '()',
  '(a*)', '(.)', '(.-)', '((a?)b?)', '(.+)%1', '%b()', '%baa', '%f[%w]', '%f[^a]', '%f[%z]', '[a-%]]', '\200*',
}
local raw = {
  'a', 'a', 'b', 'f', '.', '(', '(', ')', ')', '[', ']', '[^', '^', '$', '%', '*', '+', '-', '?', '%0', '%1', '%2',
  '%b', '%f', '%f[', '\0', '.*', '()', '\200',
}
local optional = {'a?', 'x?', 'x*', '[xy]?', 'x-', '[xy]*', '%d?', 'x?', 'y?'}
local function case()
  local subject, kind = join(bytes, pick{4, 12, 40}), random(12)
  if kind <= 4 then return subject, pick{'', '', '^'} .. join(valid, 4) .. pick{'', '', '$'} end
  if kind <= 7 then return subject, join(valid, 1) .. join(raw, 6) end
  if kind == 8 then return subject:rep(random(12)), join(valid, 2) .. join(raw, 1) end
  if kind == 9 then return subject:sub(1, 6), join(optional, 70) .. join(valid, 3) .. join(raw, 1) end
  if kind == 10 then return subject:rep(3), subject:sub(random(4), random(40)) end
  if kind == 11 then return pick{subject, 1212, {}}, pick{12, false, '[' .. ('x'):rep(random(700)) .. join(raw, 3)} end
  local count = pick{15, 31, 199} + random(0, 3)
  return ('a'):rep(420), '^' .. pick{'a', '.', 'a?', 'a-', 'a*', '(a)', '()', '(', '[a]'}:rep(count) .. pick{'', 'a+'}
end
local function replacement()
  return pick{
    join({'x', '%0', '%1', '%2', '%%', '%y', '%', ('z'):rep(40)}, 3), '<%1>', 1.5, true,
    {a = 'A', b = false, c = {}, [1] = 2.5, [''] = ''},
    function(...) return pick{select('#', ...), false, (...), (tostring(...):gsub('%a', '%0.'))} end,
  }
end
local function iterate(subject, pattern)
  local step = string.gmatch(subject, pattern)
  for _ = 1, 5 do note(step()) end
end
for _ = 1, 12 do
  local subject, pattern = case()
  local position = ({0, 2, -3, 500, -500, 2 ^ 40, '2', 'x'})[random(24)]
  note(pcall(string.find, subject, pattern, position, random(8) == 1))
  note(pcall(string.match, subject, pattern, position))
  note(pcall(string.gsub, subject, pattern, replacement(), position))
  note(pcall(iterate, subject, pattern))
  note(pcall(string[pick{'find', 'match', 'gsub', 'gfind'}], unpack({subject, pattern}, 1, random(0, 2))))
end
return results
