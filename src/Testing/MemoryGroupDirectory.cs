using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IGroupDirectory"/>
internal sealed class MemoryGroupDirectory(MemoryState state) : IGroupDirectory
{
    public Task<ActiveGroups> ListActiveAsync(CancellationToken cancellationToken)
    {
        var groups = state.RunningHosts.SelectMany(host => host.Groups.OwnGroups);
        return Task.FromResult(new ActiveGroups([.. groups], IsComplete: true));
    }

    public Task<List<KnownGroup>> ListKnownAsync(string service, CancellationToken cancellationToken)
    {
        var ofService = state.KnownGroups.Where(known => known.Service == service);
        return Task.FromResult(state.Read(() => ofService.Select(known => known.Group).ToList()));
    }

    public Task RememberAsync(string service, KnownGroup group, CancellationToken cancellationToken)
        => Task.FromResult(state.Change(() => state.KnownGroups.Add((service, group))));

    public Task ForgetAsync(string service, KnownGroup group, CancellationToken cancellationToken)
        => Task.FromResult(state.Change(() => state.KnownGroups.Remove((service, group))));
}
