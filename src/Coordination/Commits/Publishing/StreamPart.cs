namespace AspireRedis.Coordination;

/// <summary>One partition of a stream.</summary>
/// <param name="Key">The key in Redis.</param>
/// <param name="Stream">The name of the whole stream.</param>
/// <param name="Number">The number of the partition; null if the stream has only one.</param>
internal sealed record StreamPart(string Key, string Stream, int? Number)
{
    /// <summary>Returns the full name of the channel on which a script wakes the consumers.</summary>
    public string ChannelIn(RedisDeployment deployment) => deployment.ChannelPrefix + StreamKeys.ChannelOf(Key);
}
