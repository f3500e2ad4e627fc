using AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes;

/// <summary>Makes each <see cref="ClassChange"/> to each kind of stored value. One release has the classes of many changes.</summary>
public sealed class ClassChangeTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    private TestedKind _kind = null!;
    private List<ClassChange> _changes = [];

    public static TheoryData<string> Kinds => ["record", "event", "timer", "event of a history", "state of a saga", "signal"];

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Change_without_a_version_works_in_both_directions_at_once_or_with_its_remedy(string kind)
    {
        var old = await BeginAsync(kind, change => !change.New.HasUpcast);

        var next = await DeployAsync(3, change => change.New);
        await WriteAsync(old, "old, beside new", change => change.Old);
        await WriteAsync(next, "new, beside old", change => change.New);
        await AssertReadAsync(next, change => change.New, "old, beside new", change => change.Old.Meaning);
        await AssertReadAsync(old, change => change.Old, "new, beside old", change => change.NewInOld, change => change.New.Meaning);

        await WriteAsync(old, "old", change => change.Old);
        await StopAndDisposeAsync(old);
        await AssertReadAsync(next, change => change.New, "old", change => change.Old.Meaning);
        await WriteAsync(next, "new", change => change.New);
        await AssertReadAsync(next, change => change.New, "new", change => change.New.Meaning);

        await WriteAsync(next, "new, before rollback", change => change.New);
        await WriteAsync(next, "unknown", change => change.Unknown);
        await StopAndDisposeAsync(next);
        var rolledBack = await DeployAsync(1, change => change.Old);
        await AssertReadAsync(rolledBack, change => change.Old, "new, before rollback", change => change.NewInOld);
        await AssertNeverWrongAsync(rolledBack, "unknown", change => change.Unknown);
        Assert.Empty(Warnings);
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Other_change_is_refused_and_with_a_version_old_code_never_reads_a_wrong_value(string kind)
    {
        var old = await BeginAsync(kind, change => change.New.HasUpcast);

        var next = await DeployAsync(3, change => change.New);
        await WriteAsync(old, "old, beside new", change => change.Old);
        await AssertReadAsync(next, change => change.New, "old, beside new", change => change.Old.Meaning);
        await WriteAsync(next, "new, beside old", change => change.New);
        await StopAndDisposeAsync(next);
        await AssertNeverWrongAsync(old, "new, beside old", change => change.New);

        await WriteAsync(old, "old", change => change.Old);
        next = await DeployAsync(3, change => change.New);
        await StopAndDisposeAsync(old);
        await AssertReadAsync(next, change => change.New, "old", change => change.Old.Meaning);
        await WriteAsync(next, "new", change => change.New);
        await AssertReadAsync(next, change => change.New, "new", change => change.New.Meaning);

        await WriteAsync(next, "new, before rollback", change => change.New);
        await StopAndDisposeAsync(next);
        try
        {
            await AssertNeverWrongAsync(await DeployAsync(1, change => change.Old), "new, before rollback", change => change.New);
        }
        catch (ReleaseRefusedException refusal)
        {
            // A migration has begun in the meantime.
            Assert.All(refusal.Differences, text => Assert.Contains("Deploy code with version 2", text, StringComparison.Ordinal));
        }
    }

    /// <summary>Lets the old classes store a value, checks the refusal of the changed ones, and returns a running old instance.</summary>
    private async Task<IHost> BeginAsync(string kind, Func<ClassChange, bool> isIncluded)
    {
        _kind = TestedKind.Of(kind);
        _changes = [.. ClassChange.All.Where(isIncluded)];
        var first = await DeployAsync(1, change => change.Old);
        await WriteAsync(first, "first", change => change.Old);
        await StopAndDisposeAsync(first);
        var writes = await CountWritesAsync();

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(2, change => change.Refused ?? change.New));

        Assert.Equal(writes, await CountWritesAsync());
        var refused = _changes.FindAll(change => change.Refused is not null);
        Assert.All(refused, change => Assert.Contains(
            change.Remedy!,
            Assert.Single(refusal.Differences, text => text.Contains($"'{change.Name}'", StringComparison.Ordinal)),
            StringComparison.Ordinal));
        Assert.Equal(refused.Count, refusal.Differences.Count);
        return await DeployAsync(1, change => change.Old);
    }

    private async Task<string> CountWritesAsync()
    {
        var info = $"{(await servers.Redis.OnEachPrimaryAsync("INFO", "persistence"))[0]}";
        return Array.Find(info.Split('\n'), line => line.StartsWith("rdb_changes_since_last_save", StringComparison.Ordinal))!;
    }

    private Task<IHost> DeployAsync(int build, Func<ClassChange, Code> codeOf) => DeployAsync(build, redis =>
    {
        redis.Services.AddSingleton(_kind);
        _changes.ForEach(change => codeOf(change).Declare(_kind, redis, change.Name));
    });

    private Task WriteAsync(IHost host, string id, Func<ClassChange, Code?> codeOf)
        => Task.WhenAll(_changes.Select(change => codeOf(change)?.WriteAsync(_kind, host, change.Name, id) ?? Task.CompletedTask));

    /// <summary>Asserts that each class finds one of the expected meanings.</summary>
    private async Task AssertReadAsync(IHost host, Func<ClassChange, Code> codeOf, string id, params Func<ClassChange, string>[] expected)
    {
        var meanings = await Task.WhenAll(_changes.Select(change => codeOf(change).ReadAsync(_kind, host, change.Name, id)));
        Assert.All(_changes.Zip(meanings), read => Assert.Contains(read.Second, expected.Select(meaningOf => meaningOf(read.First))));
    }

    private async Task AssertNeverWrongAsync(IHost old, string id, Func<ClassChange, Code?> writerOf)
    {
        var changes = _changes.FindAll(change => writerOf(change) is not null);
        var meanings = await Task.WhenAll(changes.Select(change => change.Old.TryReadAsync(_kind, old, change.Name, id)));

        // The serializer hands null to a string that is not declared as nullable. That is the stored value.
        Assert.All(changes.Zip(meanings), read => Assert.Equal(
            read.First.Name.StartsWith("make-text-nullable", StringComparison.Ordinal) ? writerOf(read.First)!.Meaning : null, read.Second));
    }
}
