using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Common;

[Trait("Speed", "Fast")]
public sealed class BatcherTests
{
    [Fact]
    public async Task Batches_keep_the_order_and_are_limited_in_count_and_size()
    {
        var firstIsSent = new TaskCompletionSource();
        var allAreSent = new TaskCompletionSource();
        List<List<int>> batches = [];
        int[] sizes = [1, .. Enumerable.Repeat(2, 130), 1_000_000, 200_000, 100_000, 3];
        var batcher = new Batcher<string, int>(size => size, batch =>
        {
            batches.Add(batch);
            if (batch[^1] == sizes[^1])
            {
                allAreSent.SetResult();
            }
            return firstIsSent.Task;
        });

        Array.ForEach(sizes, size => batcher.Add("key", size));
        firstIsSent.SetResult();

        await allAreSent.Task.WaitAsync(Eventually.DefaultBound);
        Assert.Equal([1, 128, 2, 1, 1, 2], batches.Select(batch => batch.Count));
        Assert.Equal(sizes, batches.SelectMany(batch => batch));
    }
}
