using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Banking;

/// <summary>The record that transfers change.</summary>
[RedisName("account")]
public sealed record Account(long Balance);

/// <summary>One of the two events of a transfer. <paramref name="Balance"/> is the balance that the transfer has written.</summary>
[RedisName("booked")]
public sealed record Booked(string Transfer, int Account, long Amount, long Balance);

/// <summary>The record in which the handler counts and adds the events of an account.</summary>
[RedisName("statement")]
public sealed record Statement(long Count, long Sum);
