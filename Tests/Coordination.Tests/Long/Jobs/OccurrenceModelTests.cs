namespace AspireRedis.Coordination.Tests.Long.Jobs;

/// <summary>Compares the occurrences of a job with a model that reads a wall clock once a minute, and that does not use Cronos.</summary>
public sealed class OccurrenceModelTests : OccurrenceModelTestBase
{
    [Fact]
    public void Occurrences_match_the_model_in_all_zones_across_clock_changes_and_downtimes()
        => Assert.True(Check(TimeZoneInfo.GetSystemTimeZones()) > 200, "The system's time zone database is incomplete.");
}
