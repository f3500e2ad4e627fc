namespace AspireRedis.Coordination.Tests.Long.Jobs;

/// <summary>Compares the occurrences of a job with a model that reads a wall clock once a minute, and that does not use Cronos.</summary>
public sealed class OccurrenceModelTests : OccurrenceModelTestBase
{
    [Fact]
    public void Job_schedule_matches_the_reference_model_in_all_time_zones_despite_downtime()
        => Assert.True(Check(TimeZoneInfo.GetSystemTimeZones()) > 200, "The system's time zone database is incomplete.");
}
