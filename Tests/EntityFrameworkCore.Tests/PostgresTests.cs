namespace AspireRedis.EntityFrameworkCore.Tests;

public sealed class PostgresOutboxTests(PostgresFixture postgres)
    : OutboxCases(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>;

public sealed class PostgresInboxTests(PostgresFixture postgres)
    : InboxCases(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>;

public sealed class CustomSettingsOutboxTests(PostgresFixture postgres)
    : OutboxCases(TestDatabase.On(postgres).WithCustomSettings()), IClassFixture<PostgresFixture>;

public sealed class CustomSettingsInboxTests(PostgresFixture postgres)
    : InboxCases(TestDatabase.On(postgres).WithCustomSettings()), IClassFixture<PostgresFixture>;

public sealed class PostgresUnsavedEventTests(PostgresFixture postgres)
    : UnsavedEventCases(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>;

public sealed class PostgresStepTests(PostgresFixture postgres)
    : StepCases(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>;

public sealed class CustomSettingsRequestTests(PostgresFixture postgres)
    : RequestCases(TestDatabase.On(postgres).WithCustomSettings()), IClassFixture<PostgresFixture>;
