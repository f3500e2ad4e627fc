using AspireRedis.Sql.Tests.Cases;

namespace AspireRedis.Sql.Tests.Fast;

public sealed class SqliteOutboxTests() : OutboxCases(TestDatabase.Sqlite());

public sealed class SqliteInboxTests() : InboxCases(TestDatabase.Sqlite());

public sealed class SqliteUnsavedEventTests() : UnsavedEventCases(TestDatabase.Sqlite());
