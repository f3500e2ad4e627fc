using System.Net.Sockets;
using System.Runtime.CompilerServices;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Specifies whether the library may send a failed command again at once.</summary>
internal enum RedisFailureKind
{
    /// <summary>
    /// The caller gets the exception. The server rejected the command, or the exception has another cause.
    /// </summary>
    Final = 0,

    /// <summary>
    /// The command was not applied and can be retried. It was never sent, or the server cannot run it at the moment,
    /// for example because the server is not a primary.
    /// </summary>
    NotApplied,

    /// <summary>The command was sent, but its reply was lost. The command may have been applied.</summary>
    Unknown,
}

/// <summary>Classifies the exceptions of failed commands.</summary>
internal static class RedisFailure
{
    // The servers that have caused each exception. The exceptions of StackExchange.Redis have no such property.
    private static readonly ConditionalWeakTable<Exception, object> s_origins = [];

    /// <summary>
    /// Returns whether an outage of Redis or its replicas has caused an exception, so that other calls would have
    /// failed too. This includes a Redis that is full, and a region that is not active.
    /// </summary>
    /// <param name="exception">
    /// The exception. It may come from StackExchange.Redis, or have the cause as an inner exception.
    /// </param>
    /// <returns>
    /// true for an outage; otherwise, false. An error of another network connection is not an outage of Redis.
    /// </returns>
    public static bool IsOutage(Exception? exception) => exception switch
    {
        null => false,
        CoordinationException own => own.Cause == FailureCause.Outage,
        RedisServerException { Kind: RedisErrorKind.OutOfMemory or RedisErrorKind.Misconfigured } => true,
        RedisException or RedisTimeoutException or RedisCommandException when Of(exception) != RedisFailureKind.Final
            => true,
        _ => IsOutage(exception.InnerException),
    };

    /// <summary>Records which servers have caused an exception.</summary>
    public static void SetOrigin(Exception exception, object origin) => s_origins.TryAdd(exception, origin);

    /// <summary>Returns true for an outage, unless it comes from other servers or from a client of the application.</summary>
    public static bool IsOutageOf(Exception exception, Func<object, bool> isOwnOrigin)
    {
        if (!IsOutage(exception))
        {
            return false;
        }

        var isFromLibrary = false;
        for (var cause = exception; cause is not null; cause = cause.InnerException)
        {
            if (s_origins.TryGetValue(cause, out var origin))
            {
                return isOwnOrigin(origin);
            }

            isFromLibrary |= cause is CoordinationException;
        }

        return isFromLibrary;
    }

    /// <summary>Returns whether the library may send a failed command again.</summary>
    public static RedisFailureKind Of(Exception exception) => exception switch
    {
        RedisUnavailableException => RedisFailureKind.NotApplied,
        RedisOutcomeUnknownException => RedisFailureKind.Unknown,
        RedisConnectionException { CommandStatus: CommandStatus.WaitingToBeSent or CommandStatus.WaitingInBacklog }
            => RedisFailureKind.NotApplied,
        // The client had no connection on which to send the command.
        RedisConnectionException { FailureType: ConnectionFailureType.UnableToConnect
            or ConnectionFailureType.UnableToResolvePhysicalConnection } => RedisFailureKind.NotApplied,
        RedisConnectionException => RedisFailureKind.Unknown,
        RedisTimeoutException { Commandstatus: CommandStatus.WaitingToBeSent or CommandStatus.WaitingInBacklog }
            => RedisFailureKind.NotApplied,
        RedisTimeoutException => RedisFailureKind.Unknown,
        // If the server rejects the client's own PING, for example because the server's disk is full, the client closes
        // the connection. Commands that are waiting for a reply then fail with this error.
        RedisServerException { Kind: RedisErrorKind.ConnectionFault } => RedisFailureKind.Unknown,
        // The server is starting, was demoted, lost its primary or its replicas, or is running a slow script. A script
        // that fails with one of these errors has not written anything. OutOfMemory and Misconfigured are final,
        // because someone usually has to fix the server first.
        RedisServerException { Kind: RedisErrorKind.ReadOnly or RedisErrorKind.Loading or RedisErrorKind.MasterDown
            or RedisErrorKind.NoReplicas or RedisErrorKind.Busy } => RedisFailureKind.NotApplied,
        RedisServerException when IsOnOtherNode(exception) || IsUnblocked(exception) => RedisFailureKind.NotApplied,
        // The connection leads to a replica, for example during a failover.
        RedisCommandException
            when exception.Message.StartsWith("Command cannot be issued to a replica", StringComparison.Ordinal)
            => RedisFailureKind.NotApplied,
        // StackExchange.Redis has a race when two threads detect the same lost connection. Pending commands may then be
        // cancelled, or fail with the raw socket error.
        OperationCanceledException { CancellationToken.CanBeCanceled: false } or IOException or SocketException
            => RedisFailureKind.Unknown,
        _ => RedisFailureKind.Final,
    };

    /// <summary>
    /// Returns true if an exception means that a command was refused. A retry must not throw such an exception after a
    /// lost reply, because the earlier attempt may have been applied.
    /// </summary>
    public static bool ImpliesNotApplied(Exception exception)
        => exception is CoordinationException { Outcome: WriteOutcome.NotApplied }
            or RedisServerException
            or ObjectDisposedException;

    /// <summary>
    /// Reports a lost reply as "not applied", for a call that has not changed any of the application's data.
    /// </summary>
    public static async Task<T> AsReadAsync<T>(this Task<T> call)
    {
        try
        {
            return await call.ConfigureAwait(false);
        }
        catch (RedisOutcomeUnknownException e)
        {
            throw e.AsRead();
        }
    }

    /// <inheritdoc cref="AsReadAsync"/>
    public static RedisUnavailableException AsRead(this RedisOutcomeUnknownException lost)
        => lost.InnerException as RedisUnavailableException ?? new RedisUnavailableException(lost.InnerException!);

    /// <summary>
    /// Returns true if a cluster node does not serve all keys of a command, which means that the slot map is outdated.
    /// </summary>
    public static bool IsOnOtherNode(Exception exception) => exception switch
    {
        RedisServerException e => e.Kind is RedisErrorKind.Moved
            or RedisErrorKind.Ask
            or RedisErrorKind.UnknownRedirectTarget
            or RedisErrorKind.TryAgain
            or RedisErrorKind.ClusterDown,
        // The client cannot follow a MOVED or ASK reply, because the library's tunnel leads all its connections to the
        // same node.
        RedisConnectionException { FailureType: ConnectionFailureType.UnableToConnect } e
            => e.Message.Contains(" serving hashslot ", StringComparison.Ordinal),
        RedisUnavailableException { InnerException: { } inner } => IsOnOtherNode(inner),
        _ => false,
    };

    /// <summary>
    /// Returns true if a cluster node refused a command because its slot is moving or has just moved.
    /// </summary>
    public static bool IsSlotMoving(Exception exception)
        => exception is not (RedisUnavailableException or RedisServerException { Kind: RedisErrorKind.ClusterDown })
            && IsOnOtherNode(exception);

    /// <summary>Returns true if the user name or the password is wrong or missing.</summary>
    public static bool IsAuthenticationFailure(Exception exception)
        => exception is RedisServerException { Kind: RedisErrorKind.WrongPass or RedisErrorKind.NoAuth }
            or RedisConnectionException { FailureType: ConnectionFailureType.AuthenticationFailure };

    /// <summary>Returns true if a server ended a blocking command because the server's role changed.</summary>
    public static bool IsUnblocked(Exception? exception) => exception.HasCode("UNBLOCKED");

    /// <summary>Creates the error of a command that was not sent, because there is no connection.</summary>
    public static RedisConnectionException NotConnected(string message, Exception? cause = null)
        => new(ConnectionFailureType.UnableToConnect, CommandFlags.None, message, cause);

    /// <summary>
    /// Returns true if an error reply starts with <paramref name="code"/>. Use this for errors without a
    /// <see cref="RedisErrorKind"/>, such as those from the library's own scripts.
    /// </summary>
    public static bool HasCode(this Exception? exception, string code)
        => exception is RedisServerException
            && $"{exception.Message} ".StartsWith($"{code} ", StringComparison.Ordinal);

    /// <summary>Creates the exception for an error reply that was not received through StackExchange.Redis.</summary>
    public static RedisServerException OfReply(string reply)
    {
        var code = reply.Split(' ', 2)[0];
        var kind = code switch
        {
            "ERR" => RedisErrorKind.UnknownError,
            "MISCONF" => RedisErrorKind.Misconfigured,
            "NOPERM" => RedisErrorKind.NoPermission,
            "OOM" => RedisErrorKind.OutOfMemory,

            // The other kinds have the same names as their error codes.
            _ when Enum.TryParse<RedisErrorKind>(code, ignoreCase: true, out var named) => named,
            _ => RedisErrorKind.Unknown,
        };
        return new RedisServerException(kind, CommandFlags.None, reply);
    }

    /// <summary>
    /// Returns true if an exception comes from Redis or the network. Returns false if the caller caused it, for example
    /// by cancelling, by passing an invalid argument, or by using a lost lease.
    /// </summary>
    public static bool IsRedisError(this Exception exception) => exception switch
    {
        CoordinationException own => own.IsTransient || own.InnerException is RedisServerException,
        RedisException or TimeoutException => true,
        _ => Of(exception) != RedisFailureKind.Final,
    };
}
