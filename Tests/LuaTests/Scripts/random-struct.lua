local valid = {
  'b', 'B', 'h', 'H', 'i', 'I', 'l', 'L', 'T', 'f', 'd', 'x', 's', 'c', 'c2', 'c0', 'Bc0', ' ', '<', '>', '>', '!', '!2',
  '!4', '!32', 'i0', 'i3', 'I5', 'i6', 'i7', 'i9', 'I12', 'i16', 'i' .. random(32), 'I' .. random(32),
}
local invalid = {'i33', '!3', '!0', 'c99', 'c2147483648', '!99999999999', 'q', 'Z', '7', '=', '@', '{', '\200', '\0'}
local values = {
  0, 1, -1, 3, 127, 128, -129, 65535, 2 ^ 31, -2 ^ 40, 2 ^ 53, 2 ^ 63, 2 ^ 63 + 2048, 2 ^ 64, -2 ^ 63, 1e300, 0.1, -2.5,
  1 / 0, 0 / 0, '12', ('1'):rep(150), random(2 ^ 30) * random(2 ^ 30),
}
local bytes = {'\0', '\1', '\2', '\127', '\128', '\255', '3', 'abcdefghijklmnopqrstuvwxyzabcdefghij'}
for _ = 1, 20 do
  local format = join(valid, 6) .. (random(5) == 1 and pick(invalid) or '') .. join(valid, 2)
  local arguments = {}
  for i = 1, pick{2, 16, 16, 16} do arguments[i] = random(40) == 1 and pick{'', 'a\0b', {}} or pick(values) end
  local is_packed, packed = pcall(struct.pack, format, unpack(arguments))
  note(is_packed, packed)
  note(pcall(struct.size, format))
  note(pcall(struct.unpack, format, packed))
  note(pcall(struct.unpack, format, join(bytes, 40), ({0, 2, 3, 8, -1, -7, 999, 2 ^ 63, 'x'})[random(20)]))
end
if random(20) == 1 then note((pcall(struct.unpack, ('b'):rep(random(7990, 8010)), ('x'):rep(9000)))) end
return results
