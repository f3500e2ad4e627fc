-- KEYS: stream. ARGV: group, entry ids (at most a few thousand). Acknowledges the entries.
--@include expire-marks
return redis.call('XACK', KEYS[1], unpack(ARGV))
