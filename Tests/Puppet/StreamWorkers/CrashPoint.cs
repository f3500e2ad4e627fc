namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Specifies when a worker kills its own process.</summary>
public enum CrashPoint
{
    /// <summary>The worker does not kill itself.</summary>
    None,

    /// <summary>After the worker has read the entry, but before it calls the handler.</summary>
    AfterRead,

    /// <summary>After the handler has started, but before it has changed anything.</summary>
    InHandler,

    /// <summary>After the email is written or the transaction is committed, but before the acknowledgement.</summary>
    AfterEffect,

    /// <summary>After the entry has been acknowledged.</summary>
    AfterAcknowledgement,
}
