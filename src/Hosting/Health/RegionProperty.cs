using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Health;

/// <summary>The names of the properties that enable or disable commands.</summary>
internal static class RegionProperty
{
    public const string Active = "redis.region.active";
    public const string Holder = "redis.region.holder";
    public const string Standby = "redis.region.standby";
    public const string CanSwitch = "redis.region.can_switch";
    public const string CanFailBack = "redis.region.can_fail_back";
    public const string LinkCut = "redis.region.link_cut";

    public static ResourcePropertySnapshot LinkCutFlag(bool isCut)
        => DashboardProperty.Flag(LinkCut, "Link cut", isCut);
}
