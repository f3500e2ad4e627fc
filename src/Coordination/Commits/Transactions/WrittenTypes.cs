using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The application's types of which this instance has stored a value, or was about to. Safe for concurrent use.</summary>
internal sealed class WrittenTypes
{
    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<RecordType, bool> _records = new();
    private readonly ConcurrentDictionary<RecordType, bool> _signals = new();
    private readonly ConcurrentDictionary<EventType, bool> _events = new();
    private volatile Task _remembering = Task.CompletedTask;

    public IEnumerable<RecordType> Records => _records.Keys;

    public IEnumerable<RecordType> Signals => _signals.Keys;

    public IEnumerable<EventType> Events => _events.Keys;

    /// <summary>Gets or sets the function that stores these types for later releases. It must end soon, and never throw.</summary>
    public Func<Task>? RememberAsync { get; set; }

    /// <summary>Gets the task that a commit awaits, so that a release that starts right after it is compared with its types.</summary>
    public Task Remembering => _remembering;

    public void AddRecord(RecordType type)
    {
        if (type.Policy.HasCatalog)
        {
            Add(_records, type);
        }
    }

    public void AddSignal(RecordType type) => Add(_signals, type);

    public void AddEvent(EventType type)
    {
        if (!type.IsOfLibrary)
        {
            Add(_events, type);
        }
    }

    private void Add<T>(ConcurrentDictionary<T, bool> types, T type)
        where T : notnull
    {
        if (types.ContainsKey(type))
        {
            return;
        }

        lock (_lock)
        {
            if (types.TryAdd(type, true) && RememberAsync is { } rememberAsync)
            {
                _remembering = Background.Run(rememberAsync);
            }
        }
    }
}
