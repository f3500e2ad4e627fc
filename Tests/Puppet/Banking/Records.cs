namespace AspireRedis.Puppet.Banking;

/// <summary>The record that transfers change.</summary>
public sealed record Account(long Balance);

/// <summary>One of the two events of a transfer. <paramref name="Balance"/> is the balance that the transfer has written.</summary>
public sealed record Booked(string Transfer, int Account, long Amount, long Balance);

/// <summary>The record in which the handler counts and adds the events of an account.</summary>
public sealed record Statement(long Count, long Sum);
