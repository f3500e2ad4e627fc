namespace AspireRedis.Coordination.Tests.Support;

[RedisName("said")]
internal sealed record Said(string Text, int Number = 0);

/// <summary>A handler that records messages and gaps in order.</summary>
internal sealed class Listener(Func<Said, Task>? handle = null, Action<ChannelGap>? onGap = null) : IChannelHandler<Said>
{
    private readonly Lock _lock = new();
    private readonly List<object> _heard = [];

    public IReadOnlyList<object> Heard
    {
        get
        {
            lock (_lock)
            {
                return [.. _heard];
            }
        }
    }

    public IReadOnlyList<string> Texts => [.. Heard.OfType<Said>().Select(s => s.Text)];

    public IReadOnlyList<ChannelGap> Gaps => [.. Heard.OfType<ChannelGap>()];

    public async Task HandleAsync(Said message, CancellationToken cancellationToken)
    {
        Add(message);
        if (handle is not null)
        {
            await handle(message);
        }
    }

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
    {
        Add(gap);
        onGap?.Invoke(gap);
        return Task.CompletedTask;
    }

    private void Add(object item)
    {
        lock (_lock)
        {
            _heard.Add(item);
        }
    }
}
