using System.Data.Common;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The exception that is thrown when the transaction of a final commit has ended too early.</summary>
/// <remarks>It is a <see cref="DbException"/>, so it does not count as a failure during an outage of the database.</remarks>
internal sealed class TransactionLostException() : DbException(
    "Nothing was committed. The connection to the database has broken, or the function passed to CommitAsync has ended the transaction.");
