using AspireRedis.Coordination;

namespace Streams;

/// <summary>Fails once, for Kiel. The event is retried after a delay, and does not hold up other events.</summary>
internal sealed class ParcelHandler : IStreamHandler<Parcel>
{
    private readonly TaskCompletionSource _all = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _left = 3;

    public Task AllHandled => _all.Task;

    public Task<HandlerResult> HandleAsync(StreamMessage<Parcel> message, CancellationToken cancellationToken)
    {
        if (message is { Value.Town: "Kiel", DeliveryCount: 1 })
        {
            Console.WriteLine("Kiel failed.");
            throw new InvalidOperationException("The lorry broke down.");
        }
        Console.WriteLine($"Handled {message.Value.Town}, delivery {message.DeliveryCount}.");
        if (Interlocked.Decrement(ref _left) == 0)
        {
            _all.SetResult();
        }
        return Task.FromResult(HandlerResult.Handled);
    }
}
