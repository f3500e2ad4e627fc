using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the facts about a primary that a service may read, and applies each <see cref="ServerRule"/> that refuses.</summary>
internal sealed class ServerExaminer(ServerNeeds needs, ServerHealthOptions limits)
{
    private static readonly RedisScript s_mayReadSettings = RedisScript.Load<ServerExaminer>("may-read-settings", repeatable: true);

    /// <summary>Returns the reasons to refuse a primary: a failure refuses each start, and a warning only a new release.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public async Task<List<Finding>> ExamineAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        var (node, info) = await primary.InfoAsync("default", cancellationToken).ConfigureAwait(false);
        var reading = new ServerReading(node, NodeFields.OfInfo(info), before: null, primary.Clock.GetUtcNow());
        return FindRefusals(await CompleteAsync(reading, before: null, primary, cancellationToken).ConfigureAwait(false));
    }

    public List<Finding> FindRefusals(ServerReading reading)
    {
        var facts = new DeploymentFacts([reading], limits) { Needs = needs };
        var refusals = ServerRule.All.Where(rule => rule.Level != RuleLevel.Reports);
        return [.. refusals.Select(rule => rule.Apply(facts)).OfType<Finding>()];
    }

    /// <summary>Adds the facts that <c>INFO</c> does not contain.</summary>
    public async Task<ServerReading> CompleteAsync(
        ServerReading reading, ServerReading? before, RedisPrimary primary, CancellationToken cancellationToken)
    {
        reading = await WithSettingsAsync(reading, primary).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (before is { MissingCommands: [], DurabilityProblem: null } && before.RunId == reading.RunId)
        {
            return reading with { HasWait = before.HasWait };
        }

        if (before is not null)
        {
            // Another server may have taken the place of the previous one.
            primary.ForgetCapabilities();
        }

        var capabilities = await primary.CapabilitiesAsync(cancellationToken).ConfigureAwait(false);
        var missing = await ServerCapabilities
            .ListMissingAsync(needs.Commands, command => primary.QueryAsync(command, [], cancellationToken).AsReadAsync())
            .ConfigureAwait(false);
        var problem = await FindDurabilityProblemAsync(primary, capabilities, cancellationToken).ConfigureAwait(false);
        return reading with { HasWait = capabilities.HasWait, MissingCommands = missing, DurabilityProblem = problem };
    }

    /// <summary>Adds a primary's settings to its reading, if this instance may read them.</summary>
    private static async Task<ServerReading> WithSettingsAsync(ServerReading reading, RedisPrimary primary)
    {
        try
        {
            // CONFIG GET reveals passwords, so the user of a service usually lacks it.
            var mayRead = reading.MayReadSettings
                ?? (bool)await primary.Database.ExecuteAsync("EVAL", s_mayReadSettings.Text, 0).ConfigureAwait(false);
            if (!mayRead)
            {
                return reading with { MayReadSettings = false };
            }

            var reply = await primary.Database.ExecuteAsync("CONFIG", ["GET", .. ServerReading.SettingNames]).ConfigureAwait(false);
            var settings = reply.ToDictionary().Select(setting => KeyValuePair.Create(setting.Key, $"{setting.Value}"));
            return reading with { MayReadSettings = true, Settings = new NodeFields(settings) };
        }
        catch (Exception e) when (e is RedisServerException or RedisCommandException)
        {
            var isRefused = RedisFailure.Of(e) == RedisFailureKind.Final;
            return isRefused ? reading with { MayReadSettings = false } : reading;
        }
    }

    private async Task<string?> FindDurabilityProblemAsync(
        RedisPrimary primary, ServerCapabilities capabilities, CancellationToken cancellationToken)
    {
        if (needs.Durability != Durability.Memory && !capabilities.HasWait)
        {
            return ServerCapabilities.NoWait;
        }

        if (needs.Durability != Durability.Fsync)
        {
            return null;
        }

        return await primary
            .RunAsync(key: null, DurabilitySupport.FindMissingFsyncSupportAsync, repeatable: true, cancellationToken)
            .ConfigureAwait(false);
    }
}
