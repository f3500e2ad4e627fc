using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// The exception that is thrown when a TLS connection cannot be established. The message names the server, the cause
/// and the solution.
/// </summary>
internal sealed class TlsMismatchException(EndPoint node, string cause, Exception inner)
    : IOException($"{EndPointCollection.ToString(node)}: {cause}", inner);
