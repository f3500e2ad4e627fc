namespace AspireRedis.UpgradeService.Parts;

/// <summary>Fencing tokens, and leases that the killed service still holds.</summary>
internal sealed class Locks : Part
{
    private const string Released = "lock:released";

    private static readonly List<ILease> s_held = [];

    private static (string Name, ILeaseProvider First, ILeaseProvider Rival)[] Kinds =>
    [
        ("lock:import", Get<ILeaseProvider>(), Get<ILeaseProvider>()),
        ("lock:supplier", Get<ISemaphoreProvider>().WithPermits(1), Get<ISemaphoreProvider>().WithPermits(1)),
        ("lock:catalogue", Get<ISharedLeaseProvider>().Shared, Get<ISharedLeaseProvider>().Exclusive),
    ];

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Locks("lock:");

    public override async Task BeginAsync()
    {
        await using (var lease = await Get<ILeaseProvider>().AcquireAsync(Released))
        {
            Notes.Add($"token {Released}", lease.FencingToken);
        }

        Notes.AddTime("lease is due", Soon);
        foreach (var (name, provider, _) in Kinds)
        {
            var lease = await provider.AcquireAsync(name, new LeaseOptions { Ttl = Soon });
            s_held.Add(lease);
            Notes.Add($"token {name}", lease.FencingToken);
        }
    }

    public override async Task FinishAsync()
    {
        var released = await Get<ILeaseInspector>().DescribeAsync(Released);
        Expect("the last token of the released lock", Notes.LastNumberOf($"token {Released}"), released.LastFencingToken);
        await AcquireAsync(Released, Get<ILeaseProvider>());
        await Task.WhenAll(Kinds.Select(async kind =>
        {
            var acquiredAt = await AcquireAsync(kind.Name, kind.Rival);
            var lead = Notes.TimeOf("lease is due") - acquiredAt;
            Expect($"{kind.Name} is given away before its lease has expired", false, lead > TimeSpan.FromSeconds(0.5));
        }));
    }

    private static async Task<DateTimeOffset> AcquireAsync(string name, ILeaseProvider provider)
    {
        await using var lease = await provider.AcquireAsync(name, new LeaseOptions { WaitTimeout = TimeSpan.FromMinutes(2) });
        Expect($"the token of {name} rises", true, lease.FencingToken > Notes.LastNumberOf($"token {name}"));
        Notes.Add($"token {name}", lease.FencingToken);
        return DateTimeOffset.UtcNow;
    }
}
