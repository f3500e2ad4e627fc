using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

[Trait("Speed", "Fast")]
public sealed class KeySlotTests
{
    // The expected values come from the Redis Cluster specification and from CLUSTER KEYSLOT.
    [Theory]
    [InlineData("123456789", 12739)]
    [InlineData("foo", 12182)]
    [InlineData("", 0)]
    [InlineData("{user1000}.following", 3443)]
    [InlineData("{user1000}.followers", 3443)]
    [InlineData("foo{}{bar}", 8363)]
    [InlineData("foo{{bar}}zap", 4015)]
    [InlineData("foo{bar}{zap}", 5061)]
    [InlineData("foo{bar", 15278)]
    public void Slot_is_computed_from_the_hash_tag_or_else_from_the_whole_key(string key, int slot)
        => Assert.Equal(slot, KeySlot.Of(key));

    [Fact]
    public void Slot_of_a_binary_key_is_computed_from_its_bytes()
        => Assert.Equal(KeySlot.Of("\u0001"), KeySlot.Of(new byte[] { 1 }));
}
